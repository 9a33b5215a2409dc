package app

import (
	"context"
	"slices"
	"strings"
	"time"

	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/kafka/consumerstate"
	"github.com/cqrsflow/cqrsflow/internal/process"
)

// This file refuses a release that needs a higher version number. Package versioncheck does the comparisons.

// The times that the check may take.
const (
	startCheckTime   = 5 * time.Second
	migrateCheckTime = 2 * time.Minute
)

// withoutDatabase ends the name under which an executable has served after a check without PostgreSQL. A process of the
// same executable that has the database must still compare the read models.
const withoutDatabase = "/snapshots"

// checkVersionsAtStart runs the short check, unless the executable has served before. A restart and a rollback must
// always succeed.
func (a *App) checkVersionsAtStart(ctx context.Context, env *process.Env, features *features) error {
	if !env.Has(config.RoleCommand, config.RoleProject, config.RoleAPI) || isDisposable(env) {
		return nil
	}

	checker, ok := a.newVersionChecker(env, features)
	if !ok {
		return nil
	}

	// The role "command" must be able to start while PostgreSQL is down.
	needsDatabase := env.Has(config.RoleProject, config.RoleAPI)
	names := []string{checker.Executable}
	if !needsDatabase {
		names = append(names, checker.Executable+withoutDatabase)
	}

	marks := consumerstate.New(env.Client, env.Kafka, checker.Prefix)
	served, err := retry(ctx, env, func() ([]string, error) { return marks.Served(ctx) })
	hasServed := slices.ContainsFunc(names, func(name string) bool { return slices.Contains(served, name) })
	if err != nil || hasServed {
		return err
	}

	if needsDatabase || env.Settings.Has("postgres.url") {
		store, err := openStoreForCheck(ctx, env, needsDatabase)
		if err != nil {
			return err
		}

		if store != nil {
			defer store.Close()
			checker.DB = store.Pool()
		}
	}

	if err := checker.Check(ctx, startCheckTime); err != nil {
		return err
	}

	if err := marks.MarkServed(ctx, names[len(names)-1]); err != nil && ctx.Err() == nil {
		env.Log.Warn("the next start will check the version numbers again", "error", err)
	}

	return nil
}

// checkVersionsInMigrate runs the long check, except in a rollback, during which the faulty release is still running.
// In a rollback, this executable has served, and another one has begun to serve after it.
func (a *App) checkVersionsInMigrate(
	ctx context.Context, env *process.Env, features *features,
) (isRollback bool, _ error) {
	checker, ok := a.newVersionChecker(env, features)
	if !ok {
		return false, nil
	}

	marks := consumerstate.New(env.Client, env.Kafka, checker.Prefix)
	served, err := retry(ctx, env, func() ([]string, error) { return marks.Served(ctx) })
	if err != nil {
		return false, err
	}

	hasServed := slices.Contains(served, checker.Executable)
	if hasServed && strings.TrimSuffix(served[len(served)-1], withoutDatabase) != checker.Executable {
		return true, nil
	}

	const isRequired = true
	store, err := openStoreForCheck(ctx, env, isRequired)
	if err != nil {
		return false, err
	}
	defer store.Close()

	checker.DB = store.Pool()
	if hasServed {
		return false, checker.CheckAgain(ctx, migrateCheckTime)
	}

	return false, checker.Check(ctx, migrateCheckTime)
}

// openStoreForCheck connects to PostgreSQL without migrating it, so that a refused release changes no table. Unless the
// database is required, it makes one short attempt, and returns nil if that fails.
func openStoreForCheck(ctx context.Context, env *process.Env, isRequired bool) (*consumerserver.Store, error) {
	if isRequired {
		return retry(ctx, env, func() (*consumerserver.Store, error) {
			return consumerserver.OpenStore(ctx, env.Settings, env.Log)
		})
	}

	limited, cancel := context.WithTimeout(ctx, startCheckTime)
	defer cancel()
	store, err := consumerserver.OpenStore(limited, env.Settings, env.Log)
	if err != nil {
		env.Log.Info("the check of version numbers compares only the snapshots", "error", err)
	}

	return store, ctx.Err()
}

// newVersionChecker returns a checker without a database. It returns false if the check cannot run.
func (a *App) newVersionChecker(env *process.Env, features *features) (consumerserver.VersionChecker, bool) {
	versioned, err := a.versionedProgram()
	if err != nil {
		env.Log.Warn("the check of version numbers cannot run", "error", err)
	}

	return consumerserver.VersionChecker{
		Program: versioned,
		Kafka:   env.Client,
		Prefix:  env.Settings.General.Prefix,
		Cipher:  features.vault,
		Log:     env.Log,
	}, err == nil
}

// versionedProgram fails if the executable cannot be read.
func (a *App) versionedProgram() (consumerserver.VersionedProgram, error) {
	executable, err := process.Executable()
	return consumerserver.VersionedProgram{
		Executable:  executable,
		Types:       a.program.Types,
		Logs:        a.program.Logs,
		Lists:       a.program.Lists,
		Projections: a.program.Projections,
		Indexes:     a.program.Indexes,
	}, err
}

// newRecorder returns nil if the process records no digests.
func (a *App) newRecorder(env *process.Env, store *consumerserver.Store) *consumerserver.DigestRecorder {
	versioned, err := a.versionedProgram() // The check has logged the error.
	if err != nil || !env.Has(config.RoleProject) || isDisposable(env) {
		return nil
	}

	return &consumerserver.DigestRecorder{Program: versioned, DB: store.Pool(), Log: env.Log}
}

// isDisposable reports whether the process belongs to a test, whose data no other executable gets.
func isDisposable(env *process.Env) bool { return env.Embedding != nil && env.Embedding.IsDisposable }
