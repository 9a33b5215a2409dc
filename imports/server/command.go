package server

import (
	"errors"
	"io"
	"log/slog"
	"strings"

	"github.com/alecthomas/kong"

	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/imports/internal/load"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/config"
	producerserver "github.com/cqrsflow/cqrsflow/producer/server"
)

// Command is the subcommand `import`.
type Command struct {
	cmdline.OutputFlags
	DryRun bool `name:"dry-run" help:"Only check the files, and say what needs consent. Needs no server."`
	NoWait bool `name:"no-wait" help:"End when the last row is decided, without waiting for read models or reporting dead letters."`
	Common
	Source
	More     []string         `arg:"" optional:"" passthrough:"partial" help:"Further pairs of a name and a file, whose rows are merged by their times. The flags from --stream to --refused apply to the file that they follow."`
	Settings cmdline.Settings `embed:""`
}

// NewCommand returns the subcommand with the flags for its settings.
func NewCommand() Command {
	return Command{Settings: cmdline.NewSettings("General", "Kafka", "Postgres", "Principals", "Operator")}
}

// Run checks the files, imports them, and prints the report.
func (c *Command) Run(env *cmdline.Env, parsed *kong.Context) error {
	sources, err := c.parseSources(parsed)
	if err != nil {
		return err
	}

	settings, err := c.findSettings(env)
	if err != nil {
		return err
	}

	display := cmdline.NewDisplay(env.Stderr)
	checked, err := c.check(env, sources, settings, display)
	if err != nil {
		return err
	}
	defer checked.Close()

	if c.DryRun {
		preview := checked.preview()
		return c.Print(env, preview, preview.write)
	}
	if questions := checked.questions(); len(questions) > 0 {
		return cmdline.UsageErrorf("nothing was sent.\n\n%s\n", strings.Join(questions, "\n\n"))
	}

	return cmdline.WithPublisher(env, settings, checked.reach.Logs, func(senders producerserver.Senders) error {
		return c.send(env, checked, System{Settings: settings, Program: env.Program, Senders: senders}, display)
	})
}

func (c *Command) findSettings(env *cmdline.Env) (*config.Settings, error) {
	if c.DryRun {
		return c.Settings.Load(env, false)
	}

	return c.Settings.Find(env, "import", "kafka.brokers", "postgres.url")
}

// send imports the files into a system that has no connections yet.
func (c *Command) send(env *cmdline.Env, checked *Checked, system System, display *cmdline.Display) error {
	ctx, err := cmdline.WithAuthor(env.Ctx, load.Verb, system.Settings.Operator.By)
	if err != nil {
		return err
	}

	if system.Kafka, err = system.Settings.Kafka.Options(); err != nil {
		return err
	}
	if system.Client, err = system.Settings.Kafka.NewClient(); err != nil {
		return err
	}
	defer system.Client.Close()

	store, err := consumerserver.OpenStore(ctx, system.Settings, slog.New(slog.DiscardHandler))
	if err != nil {
		return err
	}
	defer store.Close()
	system.Pool = store.Pool()

	refused, err := checked.createRefusedFiles()
	if err != nil {
		return err
	}
	defer refused.discard()

	report, runErr := checked.run(ctx, system, display, options{noWait: c.NoWait, refused: refused})
	if _, isNotStarted := errors.AsType[*load.NotStartedError](runErr); isNotStarted {
		return runErr
	}

	err = c.PrintCheck(env, report, report.IsComplete(), func(w io.Writer) { report.write(w, "") })
	if runErr != nil {
		return runErr
	}

	return err
}
