package app

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/kafka/consumerstate"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/process"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
)

// This file decides when a release is compared with the stored data. Package versioncheck does the comparisons.

const (
	// startCheckTime limits the comparison at the start of an executable that `migrate` has not passed.
	startCheckTime = 10 * time.Second
	// startWaitTime is how long such a start waits for the comparison of another process.
	startWaitTime = 30 * time.Second
	// optionalConnectTime is how long the role "command" tries to reach PostgreSQL.
	optionalConnectTime = 5 * time.Second
)

// withoutDatabase ends the name under which an executable has served after a check without PostgreSQL. A process of the
// same executable that has the database must still compare the read models.
const withoutDatabase = "/snapshots"

// release is this executable, and what the system has recorded of executables.
type release struct {
	executable string
	marks      *consumerstate.Topic
	consumerstate.Releases
}

func readRelease(ctx context.Context, env *process.Env) (*release, error) {
	executable, err := process.Executable()
	if err != nil {
		return nil, err
	}

	r := &release{executable: executable, marks: consumerstate.New(env.Client, env.Kafka, env.Settings.General.Prefix)}
	r.Releases, err = retry(ctx, env, func() (consumerstate.Releases, error) { return r.marks.Releases(ctx) })
	return r, err
}

// hasServed reports whether a process with at least the same checks has started with the executable.
func (r *release) hasServed(needsDatabase bool) bool {
	return slices.Contains(r.Served, r.executable) ||
		(!needsDatabase && slices.Contains(r.Served, r.executable+withoutDatabase))
}

// isRollback reports whether the executable has served, and another one has begun to serve after it.
func (r *release) isRollback() bool {
	const needsDatabase = true
	return r.hasServed(needsDatabase) &&
		strings.TrimSuffix(r.Served[len(r.Served)-1], withoutDatabase) != r.executable
}

// checkVersionsAtStart compares as much as a short time allows, unless `migrate` has passed the executable, or it has
// served before. It returns the logs whose local stores can have states that nothing has compared.
func (a *App) checkVersionsAtStart(
	ctx context.Context, env *process.Env, features *features,
) (uncomparedLogs []string, _ error) {
	if !env.Has(config.RoleCommand, config.RoleProject, config.RoleAPI) || isDisposable(env) {
		return nil, nil
	}

	if _, err := process.Executable(); err != nil {
		env.Log.Warn("the check of version numbers cannot run", "error", err)
		return nil, nil
	}

	r, err := readRelease(ctx, env)
	if err != nil {
		return nil, err
	}

	pass, hasPassed := r.Passed[r.executable]
	uncomparedLogs = pass.UncomparedLogs
	if !hasPassed {
		uncomparedLogs = a.logsWithoutLists()
	}

	// The role "command" must be able to start while PostgreSQL is down.
	needsDatabase := env.Has(config.RoleProject, config.RoleAPI)
	if r.hasServed(needsDatabase) {
		return uncomparedLogs, nil
	}

	if !hasPassed {
		if err := a.checkBriefly(ctx, env, features, r, needsDatabase); err != nil {
			return nil, err
		}
	}

	name := r.executable
	if !needsDatabase {
		name += withoutDatabase
	}

	if err := r.marks.MarkServed(ctx, name); err != nil && ctx.Err() == nil {
		env.Log.Warn("the next start will check the version numbers again", "error", err)
	}

	return uncomparedLogs, nil
}

// checkBriefly fails if a short comparison finds a difference.
func (a *App) checkBriefly(
	ctx context.Context, env *process.Env, features *features, r *release, needsDatabase bool,
) error {
	checker, err := a.openVersionChecker(ctx, env, features, r, needsDatabase)
	if err != nil {
		return err
	}
	if checker.Store != nil {
		defer checker.Store.Close()
	}

	checker.Limit = startCheckTime
	if !needsDatabase { // Such a process may lack the permissions to fill a version.
		checker.Projections, checker.Indexes = nil, nil
	}

	var result consumerserver.VersionCheck
	check := func() (err error) {
		result, err = checker.Check(ctx)
		return err
	}
	if len(checker.Projections) == 0 {
		err = check()
	} else {
		waiting, cancel := context.WithTimeout(ctx, startWaitTime)
		defer cancel()
		err = checker.Store.Exclusively(waiting, check)
	}

	const warning = "`cqrsflow migrate` has not passed this executable, and a start does not compare everything: a " +
		"forgotten version number may go unnoticed"
	switch {
	case ctx.Err() != nil, errors.Is(err, event.ErrConfig):
		return cmp.Or(ctx.Err(), err)
	case len(result.Differences) > 0:
		return fmt.Errorf("%w\nThe previous release still starts. `cqrsflow migrate` finds this while it is running",
			result.Refusal(r.executable, nil))
	case len(result.Stale) > 0:
		return fmt.Errorf("%w: another release has built a version of %s with the same number, but with other "+
			"results: run `cqrsflow migrate`, which builds it again", event.ErrConfig, strings.Join(result.Stale, ", "))
	case err != nil, len(result.Unchecked) > 0:
		env.Log.Warn(warning, "report", result.String(), "error", err)
	case result.String() != "":
		env.Log.Info(warning, "report", result.String())
	}

	return nil
}

// checkVersionsInMigrate compares everything, records that the executable has passed, and returns the report. It
// compares nothing in a rollback, during which the faulty release is still running.
func (a *App) checkVersionsInMigrate(ctx context.Context, env *process.Env, features *features) (string, error) {
	r, err := readRelease(ctx, env)
	if err != nil || r.isRollback() {
		return "This rollback can be deployed. Nothing was compared, because the executable has served before, so " +
			"its read models return as they were. To check them, run `cqrsflow verify` afterwards.", err
	}

	const needsDatabase = true
	checker, err := a.openVersionChecker(ctx, env, features, r, needsDatabase)
	if err != nil {
		return "", err
	}
	defer checker.Store.Close()

	settings := env.Settings.Migrate
	checker.Limit = settings.CompareTimeout
	checker.RequestSnapshots = r.marks.RequestSnapshots
	checker.IsResumed = r.Pending == r.executable
	env.Log.Info("comparing this release with the stored data", "limit", checker.Limit.String())
	var result consumerserver.VersionCheck
	err = retryStep(ctx, env, func() error {
		return checker.Store.Exclusively(ctx, func() (err error) {
			result, err = checker.Check(ctx)
			return err
		})
	})
	verdict := "This release can be deployed. Its processes switch readers to its read models."
	incomplete := result.Incomplete()
	if incomplete != nil && settings.AcceptPartial {
		verdict, incomplete = "The check is partial, as you have accepted. You may deploy this release, at the risk "+
			"of a forgotten version number.", nil
	}

	if err := cmp.Or(err, errors.Join(result.Refusal(r.executable, settings.Accept), incomplete)); err != nil {
		return "", err
	}

	pass := consumerstate.Pass{At: time.Now().UTC(), UncomparedLogs: result.UncomparedLogs}
	if !slices.Contains(r.Served, r.executable) { // Its next start would not record that these are deployed.
		pass.NewModels = result.NewModels
	}

	return result.String() + verdict, retryStep(ctx, env, func() error {
		if err := checker.Discard(ctx, result); err != nil {
			return err
		}

		return r.marks.MarkPassed(ctx, r.executable, pass)
	})
}

// openStoreForCheck connects to PostgreSQL without migrating it, so that a refused release changes no read model.
// Unless the database is required, it makes at most one short attempt, and returns nil if that fails.
func openStoreForCheck(ctx context.Context, env *process.Env, isRequired bool) (*consumerserver.Store, error) {
	if isRequired {
		return retry(ctx, env, func() (*consumerserver.Store, error) {
			return consumerserver.OpenStore(ctx, env.Settings, env.Log)
		})
	}
	if !env.Settings.Has("postgres.url") {
		return nil, nil
	}

	limited, cancel := context.WithTimeout(ctx, optionalConnectTime)
	defer cancel()
	store, err := consumerserver.OpenStore(limited, env.Settings, env.Log)
	if err != nil {
		env.Log.Info("the check of version numbers compares only the snapshots", "error", err)
	}

	return store, ctx.Err()
}

// openVersionChecker returns a checker for the parts whose numbers the application sets. The caller must close its
// store, which can be nil unless it is needed.
func (a *App) openVersionChecker(
	ctx context.Context, env *process.Env, features *features, r *release, needsDatabase bool,
) (checker consumerserver.VersionChecker, _ error) {
	state, err := retry(ctx, env, func() (*consumerstate.State, error) { return r.marks.Read(ctx) })
	if err != nil {
		return checker, err
	}

	store, err := openStoreForCheck(ctx, env, needsDatabase)
	if err != nil {
		return checker, err
	}

	verifier := consumerserver.Verifier{
		Store:  store,
		Prefix: env.Settings.General.Prefix,
		Kafka:  env.Kafka,
		Logs:   a.program.Logs,
		Cipher: features.vault,
	}
	checker = verifier.VersionChecker(a.program.Consumers(env.Settings), state.Pauses)
	checker.Kafka, checker.Log = env.Client, env.Log
	checker.Undeployed = r.Undeployed
	checker.Projections = a.program.Projections
	checker.Logs = slices.DeleteFunc(slices.Clone(a.program.Logs), func(log *aggregates.Type) bool {
		return slices.Contains(a.program.BuiltIn, log.Name)
	})
	checker.Lists = slices.DeleteFunc(slices.Clone(a.program.Lists), func(list *listing.List) bool {
		return slices.Contains(a.program.BuiltIn, list.Type.Log())
	})
	return checker, nil
}

// logsWithoutLists returns the names of the application's logs that have an aggregate type without a list.
func (a *App) logsWithoutLists() (names []string) {
	for _, typ := range a.program.Types {
		isOwnList := func(list *listing.List) bool { return list.Type.Name == typ.Name }
		if !slices.ContainsFunc(a.program.Lists, isOwnList) && !slices.Contains(a.program.BuiltIn, typ.Log()) {
			names = append(names, typ.Log())
		}
	}

	return names
}

// isDisposable reports whether the process belongs to a test, whose data no other executable gets.
func isDisposable(env *process.Env) bool { return env.Embedding != nil && env.Embedding.IsDisposable }
