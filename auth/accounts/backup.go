package accounts

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/accountdb"
	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/accountfile"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/config"
)

// keysSetting is the setting whose keys encrypt the accounts file.
const keysSetting = "identity.keys"

// fileKeys returns the keys of the accounts file.
func fileKeys(settings *config.Settings) (secret.Keys, error) {
	if err := settings.RequireKeys("the accounts file, which is encrypted,", keysSetting); err != nil {
		return secret.Keys{}, err
	}

	keys, err := secret.ParseKeys(config.Of[Config](settings).Keys)
	if err != nil {
		return secret.Keys{}, settings.InvalidValue(keysSetting, err)
	}

	return keys, nil
}

// connectStore returns the accounts for a subcommand, and a function that closes their connections.
func connectStore(ctx context.Context, settings *config.Settings) (_ *accountdb.Store, release func(), err error) {
	if err := settings.RequireKeys("a program with accounts", "postgres.url"); err != nil {
		return nil, nil, err
	}

	cfg, err := accountdb.PoolConfig(settings.Postgres.Database())
	if err != nil {
		return nil, nil, err
	}

	pool, err := pgxpool.NewWithConfig(ctx, cfg)
	if err != nil {
		return nil, nil, fmt.Errorf("%w: PostgreSQL pool: %w", event.ErrConfig, err)
	}

	return accountdb.New(pool, settings.General.Prefix, nil), pool.Close, nil
}

// hasNoAccounts implements program.AccountsBackup.IsEmpty.
func hasNoAccounts(ctx context.Context, settings *config.Settings) (bool, error) {
	store, release, err := connectStore(ctx, settings)
	if err != nil {
		return false, err
	}
	defer release()
	return store.IsEmpty(ctx)
}

// saveAccounts implements program.AccountsBackup.Save.
func saveAccounts(
	ctx context.Context, settings *config.Settings, path string, origin program.AccountsOrigin,
) (*program.AccountsFile, error) {
	store, release, err := connectStore(ctx, settings)
	if err != nil {
		return nil, err
	}
	defer release()

	_, err = os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		// A system that has never run the role "identity" may not have its keys.
		if isEmpty, err := store.IsEmpty(ctx); isEmpty || err != nil {
			return nil, err
		}
	} else if err := checkReplaceable(ctx, settings, store, path); err != nil {
		return nil, err
	}

	keys, err := fileKeys(settings)
	if err != nil {
		return nil, err
	}

	saved := &program.AccountsFile{Path: path, Origin: origin}
	export := func(visit func(accountdb.Batch) error) error {
		return store.Export(ctx, func(batch accountdb.Batch) error {
			saved.Users += int64(len(batch.Users))
			return visit(batch)
		})
	}
	return saved, accountfile.Replace(path, keys, accountfile.Origin(origin), export)
}

// checkReplaceable fails if a file may have the last copy of an account. Otherwise, the first scheduled backup after a
// loss of the database would destroy the accounts.
func checkReplaceable(ctx context.Context, settings *config.Settings, store *accountdb.Store, path string) error {
	keys, err := fileKeys(settings)
	if err != nil {
		return err
	}

	lost := 0
	for batch, err := range accountfile.Read(path, keys) {
		if err != nil {
			return fmt.Errorf("%w; it is not replaced, so move it away or name another path with --accounts-file", err)
		}

		count, err := store.CountLost(ctx, batch.Users)
		if err != nil {
			return err
		}

		lost += count
	}

	if lost > 0 {
		return fmt.Errorf("%w: PostgreSQL lacks %d of the users in %s, so that file is not replaced: if the database "+
			"has lost them, run `cqrsflow user restore %[3]s`; if the file belongs to another system, name another "+
			"path with --accounts-file; if these users are to stay lost, delete the file", event.ErrCorrupt, lost, path)
	}

	return nil
}

// verifyAccounts implements program.AccountsBackup.Verify.
func verifyAccounts(settings *config.Settings, path string) (*program.AccountsFile, error) {
	keys, err := fileKeys(settings)
	if err != nil {
		return nil, err
	}

	origin, users, err := accountfile.Describe(path, keys)
	if err != nil {
		return nil, err
	}

	return &program.AccountsFile{Path: path, Users: users, Origin: program.AccountsOrigin(origin)}, nil
}
