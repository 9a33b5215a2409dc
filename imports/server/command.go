package server

import (
	"fmt"
	"io"
	"log/slog"

	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/config"
	producerserver "github.com/cqrsflow/cqrsflow/producer/server"
)

// Command is the subcommand `import`.
type Command struct {
	cmdline.OutputFlags
	Source
	DryRun   bool             `name:"dry-run" help:"Only check the file, and name the consumers that would call other systems. Needs no server."`
	Refused  string           `type:"path" placeholder:"FILE" help:"Write the rows that were not applied to a file, with the reasons. It can be corrected and imported."`
	NoWait   bool             `name:"no-wait" help:"End when the last row is decided, without waiting for read models or reporting dead letters."`
	Settings cmdline.Settings `embed:""`
}

// NewCommand returns the subcommand with the flags for its settings.
func NewCommand() Command {
	return Command{Settings: cmdline.NewSettings("General", "Kafka", "Postgres", "Principals", "Operator")}
}

// Run checks the file, imports it, and prints the report.
func (c *Command) Run(env *cmdline.Env) error {
	settings, err := c.findSettings(env)
	if err != nil {
		return err
	}

	display := cmdline.NewDisplay(env.Stderr)
	checked, err := c.Check(env, settings, display)
	if err != nil {
		return err
	}
	defer checked.Close()

	if c.DryRun {
		preview := checked.preview()
		return c.Print(env, preview, preview.write)
	}

	return cmdline.WithPublisher(env, settings, checked.reach.Logs, func(sender producerserver.Sender) error {
		return c.send(env, checked, System{Settings: settings, Program: env.Program, Sender: sender}, display)
	})
}

func (c *Command) findSettings(env *cmdline.Env) (*config.Settings, error) {
	if c.DryRun {
		return c.Settings.Load(env, false)
	}

	return c.Settings.Find(env, "import", "kafka.brokers", "postgres.url")
}

// send imports the file into a system that has no connections yet.
func (c *Command) send(env *cmdline.Env, checked *Checked, system System, display *cmdline.Display) (err error) {
	if system.Kafka, err = system.Settings.Kafka.Options(); err != nil {
		return err
	}
	if system.Client, err = system.Settings.Kafka.NewClient(); err != nil {
		return err
	}
	defer system.Client.Close()

	store, err := consumerserver.OpenStore(env.Ctx, system.Settings, slog.New(slog.DiscardHandler))
	if err != nil {
		return err
	}
	defer store.Close()
	system.Pool = store.Pool()

	options := options{noWait: c.NoWait}
	if c.Refused != "" {
		if options.refused, err = createRefusedFile(c.Refused, c.File, checked.file); err != nil {
			return err
		}
		defer options.refused.discard()
	}

	details := fmt.Sprintf("%s with %d commands", checked.name, checked.plan.Commands)
	if err := cmdline.Record(env.Ctx, system.Settings, "import", details); err != nil {
		return err
	}

	report, runErr := checked.run(env.Ctx, system, display, options)
	full := fullReport{checked.file.Reading(), report}
	err = c.PrintCheck(env, full, report.IsComplete(), func(w io.Writer) {
		writeReading(w, full.Reading)
		writeReport(w, &report, c.Refused)
	})
	if runErr != nil {
		return runErr
	}

	return err
}
