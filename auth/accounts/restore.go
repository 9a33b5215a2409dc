package accounts

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/accountdb"
	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/accountfile"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/config"
)

// restoreAccounts implements program.AccountsBackup.Restore.
func restoreAccounts(ctx context.Context, system program.BackupSystem, path string) ([]string, error) {
	merged, err := mergeFile(ctx, system.Settings, system.Client, path)
	return describeMerged(merged), err
}

// mergeFile merges an accounts file into PostgreSQL, and creates the tables if necessary.
func mergeFile(
	ctx context.Context, settings *config.Settings, client *kgo.Client, path string,
) (accountdb.Merged, error) {
	keys, err := fileKeys(settings)
	if err != nil {
		return accountdb.Merged{}, err
	}

	store, release, err := connectStore(ctx, settings)
	if err != nil {
		return accountdb.Merged{}, err
	}
	defer release()

	logged, err := readLoggedUsers(ctx, client, settings.General.Prefix)
	if err != nil {
		return accountdb.Merged{}, fmt.Errorf("read the erasures and roles of users: %w", err)
	}

	if err := accountdb.Migrate(ctx, settings.Postgres.Database(), settings.General.Prefix); err != nil {
		return accountdb.Merged{}, err
	}

	return store.Merge(ctx, accountfile.Read(path, keys), logged)
}

// describeMerged returns sentences for the operator.
func describeMerged(merged accountdb.Merged) []string {
	notes := []string{fmt.Sprintf("User accounts: %d restored, %d already in PostgreSQL, %d erased since the "+
		"backup. All users must log in again.", merged.Restored, merged.Kept, merged.Erased)}
	if len(merged.Displaced) > 0 {
		notes = append(notes, fmt.Sprintf("Warning: these users were not restored, because other accounts have their "+
			"addresses: %s. To restore them, erase the other accounts, and run `cqrsflow user restore`.",
			strings.Join(merged.Displaced, ", ")))
	}

	return notes
}

// userRestoreCmd brings back the accounts that PostgreSQL has lost. Unlike the other subcommands of "user", it needs no
// running process.
type userRestoreCmd struct {
	cmdline.OutputFlags
	File     string           `arg:"" type:"path" help:"The accounts file that the latest backup has written."`
	Settings cmdline.Settings `embed:""`
}

func (c *userRestoreCmd) Run(env *cmdline.Env) (err error) {
	const verb = "user restore"
	settings, stop, err := c.Settings.FindOrStart(env, verb, "kafka.brokers", "postgres.url", keysSetting)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stop()) }()

	if _, err := verifyAccounts(settings, c.File); err != nil {
		return err
	}

	client, err := settings.Kafka.NewClient()
	if err != nil {
		return err
	}
	defer client.Close()

	if err := cmdline.Record(env.Ctx, settings, verb, ""); err != nil {
		return err
	}

	merged, err := mergeFile(env.Ctx, settings, client, c.File)
	if errors.Is(err, context.Canceled) { // That would be reported as a normal stop.
		return errors.New("interrupted before the end; repeat the command")
	}
	if err != nil {
		return err
	}

	return c.Print(env, merged, func(w io.Writer) { fmt.Fprintln(w, strings.Join(describeMerged(merged), "\n")) })
}
