package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/cli/backup"
	"github.com/cqrsflow/cqrsflow/internal/cli/progress"
	"github.com/cqrsflow/cqrsflow/internal/cli/subcommand"
	"github.com/cqrsflow/cqrsflow/internal/config"
)

type backupCmd struct {
	subcommand.OutputFlags
	Dir      string              `arg:"" type:"path" help:"The folder of the backup. If it has one, only what is new is added."`
	Verify   bool                `help:"Only check the files, and list the increments. It needs no server."`
	Without  []string            `name:"without-aggregate" placeholder:"TYPE" help:"Leave out the topics of an aggregate type or boundary that this program has dropped."`
	Settings subcommand.Settings `embed:""`
}

func newBackupCmd(p *app.Program) backupCmd {
	return backupCmd{Settings: subcommand.SettingsOf(p.Schema, "General", "Kafka", "Postgres")}
}

func (c *backupCmd) Run(e *subcommand.Env) (err error) {
	steps := progress.New(e.Stderr).Steps()
	defer steps.End()
	var all []backup.Increment
	if c.Verify {
		all, err = c.verify(e, steps)
	} else {
		all = make([]backup.Increment, 1)
		all[0], err = c.take(e, steps)
	}

	steps.End()
	if err != nil {
		return err
	}

	return c.Print(e, all, func(w io.Writer) {
		fmt.Fprintln(w, "INCREMENT\tTAKEN\tEVENTS\tBYTES")
		for _, i := range all {
			fmt.Fprintf(w, "%d\t%s\t%s\t%s\n", i.Number, i.Taken.Format(time.RFC3339), progress.Count(i.Events),
				progress.Count(i.Bytes))
		}

		for _, what := range all[len(all)-1].Elsewhere {
			fmt.Fprintln(w, "Not in this backup:", what)
		}
	})
}

func (c *backupCmd) verify(e *subcommand.Env, steps *progress.Steps) ([]backup.Increment, error) {
	s, err := c.Settings.Load(e, false)
	if err != nil {
		return nil, err
	}

	return backup.Verify(e.Ctx, systemOf(e, s, steps), c.Dir)
}

// take uses the configured servers, or else those of a dev, whether that is running or not.
func (c *backupCmd) take(e *subcommand.Env, steps *progress.Steps) (_ backup.Increment, err error) {
	s, missing := c.Settings.Find(e, "backup", "kafka.brokers")
	if f := e.Program.Feature("embedded"); missing != nil && f != nil {
		if s, err = c.Settings.Load(e, false); err != nil {
			return backup.Increment{}, err
		}

		stop, failed := f.Offline(e.Ctx, s, slog.New(slog.DiscardHandler))
		if failed != nil {
			return backup.Increment{}, failed
		}
		defer func() { err = errors.Join(err, stop()) }()
	}

	if s == nil || !s.Has("kafka.brokers") {
		return backup.Increment{}, missing
	}

	taken, err := backup.Take(e.Ctx, systemOf(e, s, steps), c.Dir, c.Without...)
	return taken, subcommand.FromKafka(continuable(err))
}

// continuable replaces the error of an interruption, which would only be reported as a stop.
func continuable(err error) error {
	if errors.Is(err, context.Canceled) {
		return errors.New("interrupted before the end; repeat the command to continue")
	}

	return err
}

func systemOf(e *subcommand.Env, s *config.Settings, steps *progress.Steps) backup.System {
	return backup.System{
		Program:  e.Program,
		Settings: s,
		Progress: steps.Show,
		Logger:   slog.New(slog.NewTextHandler(steps.Display, &slog.HandlerOptions{Level: slog.LevelWarn})),
	}
}

// restoreFlags are shared with dev.
type restoreFlags struct {
	Increment        int      `placeholder:"N" help:"Restore up to this increment, instead of the latest. 'backup --verify' lists them."`
	Tenant           string   `help:"The tenant of the restored streams that have none, but need one in this program."`
	WithoutTenant    []string `placeholder:"TENANT" help:"Leave the streams of this tenant out of the restore, and anonymize its events in shared streams."`
	WithoutAggregate []string `placeholder:"TYPE" help:"Leave the streams of this aggregate type out of the restore, for example because this program has dropped it."`
}

func (f restoreFlags) options(path string) (backup.Options, error) {
	if f.Increment < 0 {
		return backup.Options{}, subcommand.UsageError{
			Err: fmt.Errorf("--increment is %d; they are counted from 1", f.Increment),
		}
	}

	return backup.Options{
		Path:              path,
		Increment:         f.Increment,
		Tenant:            f.Tenant,
		WithoutTenants:    f.WithoutTenant,
		WithoutAggregates: f.WithoutAggregate,
	}, nil
}

type restoreCmd struct {
	subcommand.OutputFlags
	restoreFlags
	Path            string              `arg:"" type:"path" help:"The folder of a backup; or the events of another store: a file of JSON lines, or a folder of them."`
	EmptyReadModels bool                `help:"Empty the read models that PostgreSQL has from the former log. They are filled again. Users' accounts stay."`
	Settings        subcommand.Settings `embed:""`
}

func newRestoreCmd(p *app.Program) restoreCmd {
	return restoreCmd{
		Settings: subcommand.SettingsOf(p.Schema, "General", "Kafka", "Postgres", "elasticsearch", "Topology",
			"Schemas"),
	}
}

func (c *restoreCmd) Run(e *subcommand.Env) error {
	o, err := c.options(c.Path)
	if err != nil {
		return err
	}

	s, err := c.Settings.Load(e, false)
	if err != nil {
		return err
	}

	if err := s.RequireKeys("restore", "kafka.brokers"); err != nil {
		return subcommand.UsageError{
			Err: fmt.Errorf("%w\nOn this machine, use `dev --restore %s`, with the same flags", err, c.Path),
		}
	}

	o.EmptyReadModels = c.EmptyReadModels
	steps := progress.New(e.Stderr).Steps()
	restorer := backup.NewRestorer(systemOf(e, s, steps), o)
	defer restorer.Close()
	r, err := restorer.Run(e.Ctx)
	steps.End()
	if err != nil {
		return continuable(err)
	}

	return c.Print(e, r, func(w io.Writer) { printRestored(w, r) })
}

func printRestored(w io.Writer, r *backup.Restored) {
	if r.AlreadyDone {
		fmt.Fprintln(w, "This had been restored before; nothing has changed.")
		return
	}

	fmt.Fprintf(w, "Restored and compared %s events, in %d partitions", progress.Count(r.Events), r.Partitions)
	if r.LeftOut > 0 {
		fmt.Fprintf(w, "; %s are left out", progress.Count(r.LeftOut))
	}

	fmt.Fprintln(w, ".")
	if r.FormerPartitions != 0 && r.FormerPartitions != r.Partitions {
		fmt.Fprintf(w, "The system of the backup had %d partitions; this one keeps %d.\n",
			r.FormerPartitions, r.Partitions)
	}

	for _, name := range slices.Sorted(maps.Keys(r.PendingReactions)) {
		fmt.Fprintf(w, "The reactor %s will react to %s of them.\n", name, progress.Count(r.PendingReactions[name]))
	}

	printConsumers(w, r)
	printExclusions(w, r.Exclusions)
	if r.Import != nil {
		printImportReport(w, r.Import)
	}

	if i := r.Increment; i != nil {
		fmt.Fprintf(w, "This is increment %d, of %s.\n", i.Number, i.Taken.Format(time.RFC3339))
		for _, what := range i.Elsewhere {
			fmt.Fprintln(w, "Not in this backup:", what)
		}
	}
}

// printConsumers announces the side effects that follow a restore, while the operator can still prevent them.
func printConsumers(w io.Writer, r *backup.Restored) {
	for _, name := range slices.Sorted(maps.Keys(r.Pending)) {
		fmt.Fprintf(w, "The subscriber %s will be called for %s events that it had not handled at the backup. "+
			"If the former system has handled them since, these calls are repeats.\n",
			name, progress.Count(r.Pending[name]))
	}

	for _, name := range slices.Sorted(maps.Keys(r.FromStart)) {
		fmt.Fprintf(
			w, "Warning: the backup has no progress of %s, which will handle all its %s events from the start. "+
				"If it has run before, also under another name, these are repeats.\n",
			name, progress.Count(r.FromStart[name]))
	}

	for _, name := range r.MissingConsumers {
		fmt.Fprintf(w, "Warning: this program has no reactor or subscriber %s; its pending events are skipped.\n", name)
	}
}

func printExclusions(w io.Writer, x backup.Exclusions) {
	if x.Anonymized > 0 {
		fmt.Fprintf(
			w, "Removed the tenant's principals and IDs from %s events in shared streams; their data is unchanged.\n",
			progress.Count(x.Anonymized))
	}

	if x.Mentions > 0 {
		fmt.Fprintf(
			w, "Warning: %s events in shared streams have the tenant's name in their data or stream ID, such as "+
				"in %s.\n",
			progress.Count(x.Mentions), strings.Join(x.MentionedIn, ", "))
	}
}
