package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	importserver "github.com/cqrsflow/cqrsflow/imports/server"
	"github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/backup"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/process"
)

type devCmd struct {
	Reset          bool     `help:"Delete the data of earlier runs first."`
	ResetAggregate []string `placeholder:"NAME" help:"Delete the events of an aggregate type or a boundary first. The other aggregates and the users stay. Can be repeated."`
	Import         string   `type:"path" placeholder:"FILE" help:"Import a file once all roles are ready, using the program's first import. See the import command."`
	Restore        string   `type:"path" placeholder:"DIR" help:"Start from a backup. See the restore command. The data directory must contain no events, or only the events of this restore."`
	restoreFlags   `group:"Options of --restore"`
	Settings       cmdline.Settings `embed:""`
}

func newDevCmd(prog *program.Program) devCmd {
	return devCmd{Settings: allSettings(prog, "Client", "Kafka", "Migrate")}
}

// Run runs all roles on embedded servers. The data stays for the next start.
func (c *devCmd) Run(env *cmdline.Env) error {
	if env.Program.Feature("embedded") == nil {
		return errors.New("dev needs embedded servers: add embedded.Part() to this program, or use serve")
	}

	if len(c.ResetAggregate) > 0 && (c.Reset || c.Restore != "") {
		return cmdline.UsageErrorf("--reset-aggregate cannot be combined with --reset or --restore")
	}

	session := &devSession{Env: env, startTime: time.Now(), display: cmdline.NewDisplay(env.Stderr)}
	settings, err := c.Settings.Load(env, devDefaults)
	if err != nil {
		return err
	}

	if c.Import != "" {
		session.file, err = importserver.CheckWithFirstImport(env, c.Import, settings, session.display)
		if err != nil {
			return err
		}
		defer session.file.Close()
	}

	session.hasOwnPostgres = !settings.Has("postgres.url")
	settings.Roles.Roles = env.Program.Schema.RoleNames()
	settings.Kafka = config.Kafka{} // Ignore environment variables that are meant for an external Kafka cluster.
	options := app.Options{
		Standalone: true,
		Embedding: &process.Embedding{
			Reset:            c.Reset,
			ResetAggregates:  c.ResetAggregate,
			TrustsLoopback:   true,
			ExplainsFailures: true,
		},
		Started: session.onStarted,
		Logger:  displayLogger(settings, session.display, env),
	}

	restoreOptions, err := c.options(c.Restore)
	if err != nil {
		return err
	}

	hasRestoreFlags := c.Increment != 0 || c.Tenant != "" || len(c.WithoutTenant) > 0 || len(c.WithoutAggregate) > 0 ||
		len(c.RenameAggregate) > 0
	if hasRestoreFlags && c.Restore == "" {
		return cmdline.UsageErrorf(
			"--increment, --tenant, --rename-aggregate, --without-tenant and --without-aggregate " +
				"need --restore")
	}

	if c.keyOptions() != (backup.KeyOptions{}) && c.Restore == "" {
		return cmdline.UsageErrorf("--key-file and --accept-lost-keys need --restore")
	}

	if c.AccountsFile != "" && c.Restore == "" {
		return cmdline.UsageErrorf("--accounts-file needs --restore")
	}

	if c.Restore != "" {
		steps := session.display.Steps()
		system := backupSystem(env, settings, steps, c.keyOptions())
		system.Local = true
		system.Accounts.File = c.AccountsFile
		restorer := backup.NewRestorer(system, restoreOptions)
		defer restorer.Close()

		// Check first, so that --reset deletes nothing if the restore would be rejected.
		if c.Reset {
			err := restorer.Check(env.Ctx)
			steps.End()
			if err != nil {
				return err
			}
		}

		options.Restore = func(ctx context.Context) error {
			defer restorer.Close() // Release its resources now, because dev keeps running.
			author := jobs.Author{Claimed: cmp.Or(settings.Operator.By, cmdline.LocalUser())}
			restored, err := restorer.Run(jobs.WithAuthor(ctx, author))
			steps.End()
			if err != nil {
				return explainInterruption(err)
			}

			printRestored(env.Renaming(env.Stdout), restored)
			return nil
		}
	}

	application, err := app.New(env.Program, settings, options)
	if err != nil {
		return cmdline.UsageError{Err: err}
	}

	return application.Run(env.Ctx)
}

// devSession contains the state that the dev subcommand needs after the roles have started.
type devSession struct {
	*cmdline.Env
	startTime time.Time
	display   *cmdline.Display
	// hasOwnPostgres is true if PostgreSQL is embedded.
	hasOwnPostgres bool
	// file is the file to import, or nil.
	file *importserver.Checked
}

// catchUpBarDelay is how long dev waits for readiness before it shows a progress bar.
const catchUpBarDelay = 2 * time.Second

// onStarted waits for readiness, prints the welcome text, and runs the import.
func (d *devSession) onStarted(ctx context.Context, system app.Started) error {
	var bar *cmdline.Bar
	waitStart := time.Now()
	notes, err := system.Finish(ctx, func(done, total int64) {
		if bar == nil && time.Since(waitStart) > catchUpBarDelay {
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

	d.printWelcome(system, notes)
	if d.file == nil {
		return nil
	}

	isComplete, err := d.file.Run(ctx, importserver.System{
		Settings: system.Settings,
		Program:  system.Program,
		Senders:  system.Senders,
		Client:   system.Client,
		Kafka:    system.Kafka,
		Pool:     system.Consumers.Store.Pool(),
	}, d.display, d.Renaming(d.Stdout))

	// A failed import does not end dev: the data can still be used, and the import can be repeated.
	switch {
	case ctx.Err() != nil:
	case err != nil:
		fmt.Fprintf(d.Stderr, "import: %v\n", err)
	case isComplete:
		fmt.Fprintf(d.Stdout, "All read models are complete, %.1f s after the start.\n",
			time.Since(d.startTime).Seconds())
	}

	return nil
}
