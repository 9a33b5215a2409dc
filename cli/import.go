package cli

import (
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/cqrsflow/cqrsflow/cli/internal/importer"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app/catalog"
	"github.com/cqrsflow/cqrsflow/internal/app/progress"
	"github.com/cqrsflow/cqrsflow/internal/app/subcommand"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/kafka/consumerlag"
	producerserver "github.com/cqrsflow/cqrsflow/producer/server"
)

type importCmd struct {
	subcommand.OutputFlags
	Name     string              `arg:"" help:"Name of one of the program's imports, such as cdnow. It selects the file format."`
	File     string              `arg:"" help:"File to import, or - for standard input." type:"path"`
	NoWait   bool                `name:"no-wait" help:"Do not wait for the read models of running projections to catch up."`
	Settings subcommand.Settings `embed:""`
}

func newImportCmd() importCmd {
	return importCmd{Settings: subcommand.NewSettings("General", "Kafka", "Postgres", "Principals", "Operator")}
}

func (c *importCmd) Run(env *subcommand.Env) error {
	settings, err := c.Settings.Find(env, "import", "kafka.brokers")
	if err != nil {
		return err
	}

	commands, err := readImport(env, c.Name, c.File)
	if err != nil {
		return err
	}

	bar := progress.New(env.Stderr).Bar("import", int64(len(commands)))
	defer bar.Abandon()

	publish := func(publisher producerserver.Sender) error {
		details := fmt.Sprintf("%s with %d commands", c.Name, len(commands))
		if err := subcommand.Record(env.Ctx, settings, "import", details); err != nil {
			return err
		}

		report, err := importer.Run(env.Ctx, publisher, env.Program.Types, commands, bar.Add)
		if err == nil {
			bar.Done()
		}

		bar.Abandon()
		printErr := c.Print(env, report, func(w io.Writer) { fmt.Fprintln(w, report.String()) })
		if printErr != nil {
			return printErr
		}

		return err
	}
	if err := subcommand.WithPublisher(env, settings, env.Program.Names(), publish); err != nil {
		return err
	}
	if c.NoWait {
		return nil
	}

	return waitForConsumers(env, settings)
}

// waitForConsumers waits until the running roles have processed the published commands and the resulting events.
func waitForConsumers(env *subcommand.Env, settings *config.Settings) error {
	client, err := subcommand.Kafka(settings)
	if err != nil {
		return err
	}
	defer client.Close()
	bar := progress.New(env.Stderr).Bar("projections", 0)
	defer bar.Abandon()

	groups := consumerGroups(settings, env.Program, kadm.NewClient(client))
	if err := consumerlag.Wait(env.Ctx, client, groups, nil, bar.Set); err != nil {
		return err
	}

	bar.Done()
	return nil
}

// readImport reads commands from a file, or from standard input if path is "-". importName selects one of the program's
// imports. If it is empty, the first import is used.
func readImport(env *subcommand.Env, importName, path string) ([]catalog.Imported, error) {
	if len(env.Program.Imports) == 0 {
		return nil, subcommand.UsageErrorf("this program has nothing to import, unlike the sample shop")
	}

	chosen := env.Program.Imports[0]
	if importName != "" {
		var names []string
		for _, candidate := range env.Program.Imports {
			names = append(names, candidate.Name)
		}

		i := slices.Index(names, importName)
		if i < 0 {
			return nil, subcommand.UsageErrorf(
				"there is no import %q; there are %s", importName, strings.Join(names, ", "))
		}

		chosen = env.Program.Imports[i]
	}

	input := env.Stdin
	if path != "-" {
		f, err := os.Open(path)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		input = f
	}

	commands, err := chosen.Read(input)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if len(commands) == 0 {
		return nil, fmt.Errorf("%s: %w: it contains nothing to import", path, event.ErrMalformed)
	}

	return commands, nil
}
