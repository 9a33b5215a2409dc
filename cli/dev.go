package cli

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"golang.org/x/sync/errgroup"

	"github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/cli/backup"
	"github.com/cqrsflow/cqrsflow/internal/cli/importer"
	"github.com/cqrsflow/cqrsflow/internal/cli/progress"
	"github.com/cqrsflow/cqrsflow/internal/cli/subcommand"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/kafka/consumerlag"
	"github.com/cqrsflow/cqrsflow/producer"
)

type devCmd struct {
	Reset   bool   `help:"Delete the data of earlier runs first."`
	Import  string `type:"path" placeholder:"FILE" help:"Import a file once everything is ready, like the command import with the first name that it knows."`
	Restore string `type:"path" placeholder:"DIR" help:"Start from a backup, like the command restore. The data directory must have no events, or those of this restore."`
	restoreFlags
	Settings subcommand.Settings `embed:""`
}

func newDevCmd(p *app.Program) devCmd { return devCmd{Settings: allSettings(p, "Client", "Kafka")} }

// Run runs all roles on embedded servers. The data stays for the next start.
func (c *devCmd) Run(e *subcommand.Env) error {
	if e.Program.Feature("embedded") == nil {
		return errors.New("dev needs servers of its own: add embedded.Servers() to this program, or use serve")
	}

	d := &dev{Env: e, began: time.Now(), display: progress.New(e.Stderr)}
	s, err := c.Settings.Load(e, true)
	if err != nil {
		return err
	}

	if c.Import != "" {
		if d.commands, err = readImport(e, "", c.Import); err != nil {
			return err
		}
	}

	s.Roles.Roles = e.Program.Schema.RoleNames()
	s.Kafka = config.Kafka{} // variables may be meant for a real one
	options := app.Options{
		Standalone: true,
		Embed:      true,
		Reset:      c.Reset,
		Started:    d.started,
		Logger:     displayLogger(s, d.display, e.Stderr),
	}
	from, err := c.options(c.Restore)
	switch {
	case err != nil:
		return err
	case c.Restore != "":
		steps := d.display.Steps()
		restorer := backup.NewRestorer(systemOf(e, s, steps), from)
		defer restorer.Close()
		if c.Reset { // it must not delete anything for a restore that would be refused
			err := restorer.Check(e.Ctx)
			steps.End()
			if err != nil {
				return err
			}
		}

		options.Restore = func(ctx context.Context) error {
			defer restorer.Close() // now, because dev goes on
			r, err := restorer.Run(ctx)
			steps.End()
			if err == nil {
				printRestored(e.Stdout, r)
			}

			return continuable(err)
		}
	case c.Increment != 0 || c.Tenant != "" || len(c.WithoutTenant) > 0 || len(c.WithoutAggregate) > 0:
		return subcommand.UsageError{
			Err: errors.New("--increment, --tenant, --without-tenant and --without-aggregate need --restore"),
		}
	}

	a, err := app.New(e.Program, s, options)
	if err != nil {
		return subcommand.UsageError{Err: err}
	}

	return a.Run(e.Ctx)
}

// dev is what the command dev does once the roles have started.
type dev struct {
	*subcommand.Env
	began   time.Time
	display *progress.Display
	// commands are those to import.
	commands []producer.Imported
}

// started waits for readiness, prints the welcome text, and runs the import.
func (d *dev) started(ctx context.Context, p *app.Process) error {
	var bar *progress.Bar
	waiting := time.Now()
	err := p.AwaitReady(ctx, func(done, total int64) {
		if bar == nil && time.Since(waiting) > 2*time.Second {
			bar = d.display.Bar("catching up", 0)
		}
		if bar != nil {
			bar.Set(done, total)
		}
	})
	if bar != nil {
		if err == nil {
			bar.Done()
		}

		bar.Abandon()
	}

	if err != nil {
		return err
	}

	d.welcome(p)
	if len(d.commands) == 0 {
		return nil
	}

	report, err := d.importAll(ctx, p)
	if ctx.Err() != nil {
		return nil
	}
	if report != nil {
		fmt.Fprintf(d.Stdout, "import: %s\n", report)
	}

	if err != nil {
		// A failed import does not end dev: the data can still be used, and the import repeated.
		fmt.Fprintf(d.Stderr, "import: %v\n", err)
		return nil
	}

	fmt.Fprintf(d.Stdout, "All read models are complete, %.1f s after the start.\n", time.Since(d.began).Seconds())
	return nil
}

// importAll publishes the commands and waits until everything that results from them has been processed.
func (d *dev) importAll(ctx context.Context, p *app.Process) (*importer.Report, error) {
	importing := d.display.Bar("import", int64(len(d.commands)))
	catching := d.display.Bar("projections", 0)
	defer importing.Abandon()
	defer catching.Abandon()
	var published atomic.Bool
	following, ctx := errgroup.WithContext(ctx)
	following.Go(func() error {
		return consumerlag.Wait(ctx, p.Client, consumerGroups(p.Settings, p.Program, kadm.NewClient(p.Client)),
			func() bool {
				return !published.Load()
			}, catching.Set)
	})
	report, err := importer.Run(ctx, p.As(app.CommandLine), p.Program.Types, d.commands, importing.Add)
	if err == nil {
		importing.Done()
	}

	importing.Abandon()
	published.Store(true)
	if werr := following.Wait(); werr != nil {
		return &report, errors.Join(err, werr)
	}

	catching.Done()
	return &report, err
}
