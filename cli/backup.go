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

	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/backup"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/config"
)

// identityKeys is the setting whose keys encrypt the accounts file.
const identityKeys = "identity.keys"

type backupCmd struct {
	cmdline.OutputFlags
	Dir             string           `arg:"" type:"path" help:"Backup directory. If it already contains a backup, an increment with the new events is added."`
	Verify          bool             `help:"Only verify the files and list the increments. Needs no server."`
	Final           bool             `help:"The last backup before a migration. All roles must be stopped. Closes the commands topics until 'topology apply --reopen', and exits with 1 if a restore would lose unfinished work."`
	Without         []string         `name:"without-aggregate" placeholder:"TYPE" help:"Skip the topics of an aggregate type or boundary that was removed from this program."`
	KeyFile         string           `type:"path" placeholder:"FILE" help:"File for the keys of personal data, outside the backup directory. Each backup replaces it. Required if the program has personal data. With --verify, the file is checked, too."`
	WithoutKeyFile  bool             `help:"Do not save the keys of personal data, because they are saved in another way."`
	AccountsFile    string           `type:"path" placeholder:"FILE" help:"File for the user accounts, outside the backup directory. Each backup replaces it. The default is the directory's path followed by .accounts."`
	WithoutAccounts bool             `help:"Do not save or verify the user accounts. Without this flag, --verify fails if the backup lacks its accounts file."`
	Settings        cmdline.Settings `embed:""`
}

// incrementReport describes an increment in the output of the subcommand backup.
type incrementReport struct {
	backup.Increment
	// AccountsFile describes the accounts file that was written or verified. Only the latest increment has it.
	AccountsFile *program.AccountsFile `json:"accountsFile,omitempty"`
}

func newBackupCmd(prog *program.Program) backupCmd {
	return backupCmd{Settings: cmdline.SettingsOf(prog.Schema, "General", "Kafka", "Postgres", identityKeys)}
}

func (c *backupCmd) Run(env *cmdline.Env) error {
	if c.Final && c.Verify {
		return cmdline.UsageError{Err: errors.New("give either --final or --verify")}
	}

	steps := cmdline.NewDisplay(env.Stderr).Steps()
	defer steps.End()

	increments, err := c.takeOrVerify(env, steps)
	steps.End()
	if err != nil {
		return err
	}

	latest := increments[len(increments)-1]
	err = c.Print(env, increments, func(w io.Writer) {
		fmt.Fprintln(w, "INCREMENT\tTAKEN\tEVENTS\tBYTES")
		for _, increment := range increments {
			fmt.Fprintf(w, "%d\t%s\t%s\t%s\n", increment.Number, increment.Taken.Format(time.RFC3339),
				cmdline.Count(increment.Events), cmdline.Count(increment.Bytes))
		}

		if keys := latest.KeyFile; keys != nil {
			fmt.Fprintf(w, "The key file %s has %s live, %s erased and %s lost keys.\n",
				keys.Path, cmdline.Count(keys.Live), cmdline.Count(keys.Erased), cmdline.Count(keys.Lost))
		} else if c.Verify && env.Program.KeyBackup() != nil {
			fmt.Fprintln(w, "The keys of personal data were not checked; add --key-file to check them.")
		}

		if accounts := latest.AccountsFile; accounts != nil {
			fmt.Fprintf(w, "The accounts file %s has %s.\n", accounts.Path, countOf(int(accounts.Users), "user"))
		} else if c.Verify && !c.WithoutAccounts && env.Program.AccountsBackup() != nil {
			fmt.Fprintln(w, "No accounts file was decrypted and checked. That needs the setting identity.keys, and a "+
				"backup with user accounts.")
		}

		printGaps(w, latest.Increment)
		if c.Final {
			fmt.Fprintln(w, "The commands topics are closed. `cqrsflow topology apply --reopen` opens them again.")
		}
	})
	if err == nil && c.Final && len(latest.Warnings) > 0 {
		return errors.New("do not migrate with this increment, because a restore would lose unfinished work: " +
			"follow the warnings, and repeat the backup (docs/guides/scaling.md#change-the-number-of-partitions)")
	}

	return err
}

// printGaps prints what a restore of an increment lacks.
func printGaps(w io.Writer, increment backup.Increment) {
	for _, excluded := range increment.Elsewhere {
		fmt.Fprintln(w, "Not in this backup:", excluded)
	}

	for _, warning := range increment.Warnings {
		fmt.Fprintln(w, "Warning:", warning)
	}
}

func (c *backupCmd) system(env *cmdline.Env, settings *config.Settings, steps *cmdline.Steps) backup.System {
	system := backupSystem(env, settings, steps, backup.KeyOptions{File: c.KeyFile, WithoutFile: c.WithoutKeyFile})
	system.Accounts = backup.AccountsOptions{File: c.AccountsFile, Without: c.WithoutAccounts}
	return system
}

// takeOrVerify returns the new increment or, with --verify, all increments of the backup.
func (c *backupCmd) takeOrVerify(env *cmdline.Env, steps *cmdline.Steps) ([]incrementReport, error) {
	if c.Verify {
		return c.verify(env, steps)
	}

	increment, err := c.take(env, steps)
	return []incrementReport{increment}, err
}

func (c *backupCmd) verify(env *cmdline.Env, steps *cmdline.Steps) (reports []incrementReport, err error) {
	settings, err := c.Settings.Load(env, standardDefaults)
	if err != nil {
		return nil, err
	}

	system := c.system(env, settings, steps)
	increments, err := backup.Verify(env.Ctx, system, c.Dir)
	if err != nil {
		return nil, err
	}

	for _, increment := range increments {
		reports = append(reports, incrementReport{Increment: increment})
	}

	// Copies of the folder can be verified where there are no secrets.
	reports[len(reports)-1].AccountsFile, err = backup.VerifyAccounts(system, c.Dir, settings.Has(identityKeys))
	return reports, err
}

// take adds an increment to the backup, and replaces the accounts file. It reads from the configured servers. If none
// are configured, it reads from the embedded servers of `cqrsflow dev`, and starts these servers if they are not
// running.
func (c *backupCmd) take(env *cmdline.Env, steps *cmdline.Steps) (taken incrementReport, err error) {
	settings, stop, err := c.Settings.FindOrStart(env, "backup", "kafka.brokers")
	if err != nil {
		return incrementReport{}, err
	}
	defer func() { err = errors.Join(err, stop()) }()

	take := backup.Take
	if c.Final {
		take = backup.TakeFinal
	}

	system := c.system(env, settings, steps)
	if taken.Increment, err = take(env.Ctx, system, c.Dir, c.Without...); err != nil {
		return taken, cmdline.WithKafkaHint(explainInterruption(err))
	}

	taken.AccountsFile, err = backup.SaveAccounts(env.Ctx, system, c.Dir)
	return taken, explainInterruption(err)
}

// explainInterruption replaces context.Canceled, which would be reported as a normal stop, with an error that explains
// how to continue.
func explainInterruption(err error) error {
	if errors.Is(err, context.Canceled) {
		return errors.New("interrupted before the end; repeat the command to continue")
	}

	return err
}

// backupSystem returns the description of the system for package backup. Progress and warnings appear in steps.
func backupSystem(
	env *cmdline.Env, settings *config.Settings, steps *cmdline.Steps, keys backup.KeyOptions,
) backup.System {
	onlyWarnings := &slog.HandlerOptions{Level: slog.LevelWarn}
	return backup.System{
		Program:  env.Program,
		Settings: settings,
		Keys:     keys,
		Progress: steps.Show,
		Logger:   slog.New(slog.NewTextHandler(env.Renaming(steps.Display), onlyWarnings)),
	}
}

// restoreFlags are the flags that the restore and dev subcommands share.
type restoreFlags struct {
	Increment        int               `placeholder:"N" help:"Restore up to this increment, instead of the latest. 'backup --verify' lists them."`
	Tenant           string            `help:"Tenant to assign to restored streams that have no tenant but need one in this program."`
	WithoutTenant    []string          `placeholder:"TENANT" help:"Exclude the streams of this tenant, and anonymize its events in shared streams."`
	WithoutAggregate []string          `placeholder:"TYPE" help:"Exclude the streams of this aggregate type, for example because it was removed from this program."`
	RenameAggregate  map[string]string `placeholder:"OLD=NEW" mapsep:"," help:"Restore the streams of an aggregate type under the name that it has in this program."`
	KeyFile          string            `type:"path" placeholder:"FILE" help:"The latest key file of the backup, with the keys of personal data."`
	AcceptLostKeys   bool              `help:"Restore events whose keys are missing. Their personal fields read as empty."`
	AccountsFile     string            `type:"path" placeholder:"FILE" help:"The latest accounts file of the backup. Without this flag, restore reads the file beside the backup directory, and dev reads none."`
}

func (f restoreFlags) keyOptions() backup.KeyOptions {
	return backup.KeyOptions{File: f.KeyFile, AcceptLost: f.AcceptLostKeys}
}

// options validates the flags, and returns the options for restoring the backup at path.
func (f restoreFlags) options(path string) (backup.Options, error) {
	if f.Increment < 0 {
		return backup.Options{}, cmdline.UsageError{
			Err: fmt.Errorf("--increment is %d; increments are counted from 1", f.Increment),
		}
	}

	return backup.Options{
		Path:              path,
		Increment:         f.Increment,
		Tenant:            f.Tenant,
		WithoutTenants:    f.WithoutTenant,
		WithoutAggregates: f.WithoutAggregate,
		RenamedAggregates: f.RenameAggregate,
	}, nil
}

type restoreCmd struct {
	cmdline.OutputFlags
	restoreFlags
	Path            string           `arg:"" type:"path" help:"A backup directory, or the events of another event store as a JSON Lines file or a directory of such files."`
	EmptyReadModels bool             `help:"Empty the read models in PostgreSQL that were built from the previous log, so that they are rebuilt. User accounts are kept."`
	WithoutAccounts bool             `help:"Do not restore the user accounts. Without this flag, restore fails if the backup lacks its accounts file."`
	Settings        cmdline.Settings `embed:""`
}

func newRestoreCmd(prog *program.Program) restoreCmd {
	return restoreCmd{
		Settings: cmdline.SettingsOf(prog.Schema, "General", "Kafka", "Postgres", "elasticsearch", "Topology",
			"Schemas", "personaldata", identityKeys, "Operator"),
	}
}

func (c *restoreCmd) Run(env *cmdline.Env) error {
	options, err := c.options(c.Path)
	if err != nil {
		return err
	}

	settings, err := c.Settings.Load(env, standardDefaults)
	if err != nil {
		return err
	}

	if err := settings.RequireKeys("restore", "kafka.brokers"); err != nil {
		return cmdline.UsageError{
			Err: fmt.Errorf("%w\nOn this machine, use `dev --restore %s`, with the same flags", err, c.Path),
		}
	}

	ctx, err := cmdline.WithAuthor(env.Ctx, "restore", settings.Operator.By)
	if err != nil {
		return err
	}

	options.EmptyReadModels = c.EmptyReadModels
	steps := cmdline.NewDisplay(env.Stderr).Steps()
	system := backupSystem(env, settings, steps, c.keyOptions())
	system.Accounts = backup.AccountsOptions{File: c.AccountsFile, Without: c.WithoutAccounts}
	restorer := backup.NewRestorer(system, options)
	defer restorer.Close()
	restored, err := restorer.Run(ctx)
	steps.End()
	if err != nil {
		return explainInterruption(err)
	}

	return c.Print(env, restored, func(w io.Writer) { printRestored(w, restored) })
}

// printPartitions names the logs whose number of partitions differs from that in the backup.
func printPartitions(w io.Writer, restored *backup.Restored) {
	for _, log := range slices.Sorted(maps.Keys(restored.Partitions)) {
		current := restored.Partitions[log]
		if former, existed := restored.FormerPartitions[log]; existed && former != current {
			fmt.Fprintf(w, "The log %s had %s, and now has %d.\n", log, countOf(int(former), "partition"), current)
		}
	}
}

func printRestored(w io.Writer, restored *backup.Restored) {
	if restored.AlreadyDone {
		fmt.Fprintln(w, "This had been restored before; nothing has changed.")
		return
	}

	fmt.Fprintf(w, "Restored and compared %s events", cmdline.Count(restored.Events))
	if restored.LeftOut > 0 {
		fmt.Fprintf(w, "; %s are left out", cmdline.Count(restored.LeftOut))
	}

	fmt.Fprintln(w, ".")
	printPartitions(w, restored)

	printConsumers(w, restored)
	if restored.Encrypted > 0 {
		fmt.Fprintf(w, "Encrypted the personal fields of %s events. They are still clear text in the source of this "+
			"restore, and in the former system's topics, database, search index, local stores and backups. Delete "+
			"these once the new system has a backup.\n", cmdline.Count(restored.Encrypted))
	}

	for _, note := range restored.Notes {
		fmt.Fprintln(w, note)
	}

	printExclusions(w, restored.Exclusions)
	if restored.Import != nil {
		printImportReport(w, restored.Import)
	}

	if increment := restored.Increment; increment != nil {
		fmt.Fprintf(w, "This is increment %d, of %s.\n", increment.Number, increment.Taken.Format(time.RFC3339))
		printGaps(w, *increment)
	}
}

// printConsumers prints the events that subscribers and reactors will handle after a restore. No role has started yet,
// so the operator can still prevent unwanted side effects.
func printConsumers(w io.Writer, restored *backup.Restored) {
	for _, name := range slices.Sorted(maps.Keys(restored.Pending)) {
		fmt.Fprintf(w, "The consumer %s will handle %s events that it had not finished at the backup.\n",
			name, cmdline.Count(restored.Pending[name]))
	}

	if len(restored.Pending) > 0 {
		fmt.Fprintln(w, "If the former system has handled such events since, their calls and outbound records are "+
			"repeats.")
	}

	for _, name := range slices.Sorted(maps.Keys(restored.FromStart)) {
		fmt.Fprintf(
			w, "Warning: the backup has no progress of %s, which will handle all its %s events from the start. "+
				"If it has run before, also under another name, these are repeats.\n",
			name, cmdline.Count(restored.FromStart[name]))
	}

	for _, name := range restored.MissingConsumers {
		fmt.Fprintf(w, "Warning: this program has no consumer %s; its pending events are skipped.\n", name)
	}
}

// printExclusions prints how --without-tenant has affected the streams that belong to no tenant.
func printExclusions(w io.Writer, exclusions backup.Exclusions) {
	if exclusions.Anonymized > 0 {
		fmt.Fprintf(
			w, "Removed the tenant's principals and IDs from %s events in shared streams; their data is unchanged.\n",
			cmdline.Count(exclusions.Anonymized))
	}

	if exclusions.Mentions > 0 {
		fmt.Fprintf(w, "Warning: %s events in shared streams have the tenant's name in their data or stream ID, "+
			"such as in %s.\n",
			cmdline.Count(exclusions.Mentions), strings.Join(exclusions.MentionedIn, ", "))
	}
}
