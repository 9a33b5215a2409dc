package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/cli/importer"
	"github.com/cqrsflow/cqrsflow/internal/cli/progress"
	"github.com/cqrsflow/cqrsflow/internal/cli/subcommand"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/kafka/consumerlag"
	"github.com/cqrsflow/cqrsflow/producer"
)

type importCmd struct {
	subcommand.OutputFlags
	Name     string              `arg:"" help:"What the file contains, such as cdnow: one of the program's imports."`
	File     string              `arg:"" help:"The file; - for standard input." type:"path"`
	NoWait   bool                `name:"no-wait" help:"Do not wait for the read models of running projections to catch up."`
	Settings subcommand.Settings `embed:""`
}

func newImportCmd() importCmd {
	return importCmd{Settings: subcommand.NewSettings("General", "Kafka", "Principals")}
}

func (c *importCmd) Run(e *subcommand.Env) error {
	s, err := c.Settings.Find(e, "import", "kafka.brokers")
	if err != nil {
		return err
	}

	all, err := readImport(e, c.Name, c.File)
	if err != nil {
		return err
	}

	bar := progress.New(e.Stderr).Bar("import", int64(len(all)))
	defer bar.Abandon()
	err = subcommand.WithPublisher(e.Ctx, s, e.Program.Names(), func(ctx context.Context, p *producer.Publisher) error {
		report, err := importer.Run(ctx, p, e.Program.Types, all, bar.Add)
		if err == nil {
			bar.Done()
		}

		bar.Abandon()
		if perr := c.Print(e, report, func(w io.Writer) { fmt.Fprintln(w, report.String()) }); perr != nil {
			return perr
		}

		return err
	})
	if err != nil || c.NoWait {
		return err
	}

	return waitForAll(e, s)
}

// waitForAll waits until the running roles have processed everything that results from the published commands.
func waitForAll(e *subcommand.Env, s *config.Settings) error {
	client, err := subcommand.Kafka(s)
	if err != nil {
		return err
	}
	defer client.Close()
	bar := progress.New(e.Stderr).Bar("projections", 0)
	defer bar.Abandon()
	if err := consumerlag.Wait(e.Ctx, client, consumerGroups(s, e.Program, kadm.NewClient(client)), nil,
		bar.Set); err != nil {
		return err
	}

	bar.Done()
	return nil
}

// readImport reads a file, or standard input if path is "-", with the program's import of that name, or with its first
// one if name is empty.
func readImport(e *subcommand.Env, name, path string) ([]producer.Imported, error) {
	if len(e.Program.Imports) == 0 {
		return nil, subcommand.UsageError{Err: errors.New("this program has nothing to import (cqrsflow.Import)")}
	}

	chosen := e.Program.Imports[0]
	if name != "" {
		var names []string
		for _, i := range e.Program.Imports {
			names = append(names, i.Name)
		}

		i := slices.Index(names, name)
		if i < 0 {
			return nil, subcommand.UsageError{
				Err: fmt.Errorf("there is no import %q; there are %s", name, strings.Join(names, ", ")),
			}
		}

		chosen = e.Program.Imports[i]
	}

	in := e.Stdin
	if path != "-" {
		f, err := os.Open(path)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		in = f
	}

	all, err := chosen.Read(in)
	if err == nil && len(all) == 0 {
		err = fmt.Errorf("%w: it contains nothing to import", event.ErrMalformed)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}

	return all, nil
}
