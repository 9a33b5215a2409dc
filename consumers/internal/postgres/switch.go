package postgres

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers/internal/rebuild"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// errBehind rolls back the transaction of a switch if the new version cannot become active yet.
var errBehind = errors.New("not caught up")

// Switch implements rebuild.Store. The old version's writers wait during the comparison, for at most
// rebuild.SwitchTimeout. Readers wait while the views are replaced.
func (v *Versions) Switch(ctx context.Context, version int, ends rebuild.Ends) (switched bool, err error) {
	isNear, isActive, err := v.isNearlyCaughtUp(ctx, version, ends)
	if err != nil || isActive || !isNear {
		return isActive, err
	}

	if err := v.checkDeadLetters(ctx); err != nil { // This check blocks no writers. The second one is exact.
		return false, err
	}

	err = pgx.BeginFunc(ctx, v.store.pool, func(tx pgx.Tx) error {
		// Use a short timeout for the lock. If the lock is taken, another process is probably switching, and blocks the
		// old version's writers. Waiting for that process would block the writers a second time, without a break.
		versions, err := v.store.lock(ctx, tx, v.model, viewTimeout)
		if err != nil {
			return err
		}

		building, ok := rebuild.Of(versions, operator.VersionBuilding)
		old, _ := rebuild.Of(versions, operator.VersionActive)
		if !ok || building.Number != version {
			switched = old.Number == version // true if another process has switched already
			return errBehind
		}

		if err := setLockTimeout(ctx, tx, rebuild.SwitchTimeout); err != nil {
			return err
		}

		if _, err := tx.Exec(ctx, blockWriters, v.store.Of(v.model.Name()), old.Number); err != nil {
			return err
		}

		checkpoints, err := v.store.checkpointsOf(ctx, tx, v.model.Name(), old.Number)
		if err != nil {
			return err
		}

		caughtUp, err := rebuild.Await(ctx, ends, checkpoints, func(ctx context.Context) ([]rebuild.Checkpoint, error) {
			return v.Checkpoints(ctx, version)
		})
		if err != nil {
			return err
		}
		if !caughtUp {
			return errBehind
		}

		if err := v.checkDeadLetters(ctx); err != nil {
			return err
		}

		if m, ok := v.model.(readmodel.Retained); ok {
			if err := v.inherit(ctx, tx, m, old.Number, version); err != nil {
				return err
			}
		}

		return v.activate(ctx, tx, old, building)
	})
	switch {
	case errors.Is(err, errBehind), isLockTimeout(err):
		return switched, nil
	case err != nil:
		return false, v.wrapError(fmt.Sprintf("switch readers to version %d", version), err)
	}

	v.store.notify.signal() // so that waiting readers check the new version's checkpoints
	return true, nil
}

// isNearlyCaughtUp reports whether the version is so close to the active version that the switch can block the active
// version's writers. It also reports whether the version is already active.
func (v *Versions) isNearlyCaughtUp(
	ctx context.Context,
	version int,
	ends rebuild.Ends,
) (near, active bool, err error) {
	versions, err := v.Versions(ctx)
	if err != nil {
		return false, false, err
	}

	old, _ := rebuild.Of(versions, operator.VersionActive)
	if old.Number == version {
		return false, true, nil
	}

	logEnds, err := ends(ctx)
	if err != nil {
		return false, false, err
	}

	oldCheckpoints, err := v.Checkpoints(ctx, old.Number)
	if err != nil {
		return false, false, err
	}

	newCheckpoints, err := v.Checkpoints(ctx, version)
	if err != nil {
		return false, false, err
	}

	return rebuild.CaughtUp(logEnds, oldCheckpoints, newCheckpoints, rebuild.MaxSwitchLag), false, nil
}

// inherit lets the model copy the rows of its retained tables from the old version to the new version.
func (v *Versions) inherit(ctx context.Context, tx pgx.Tx, model readmodel.Retained, oldVersion, newVersion int) error {
	if _, err := tx.Exec(ctx, setSearchPath, v.store.Version(model.Name(), newVersion)); err != nil {
		return err
	}

	return model.Inherit(ctx, tx, v.store.Version(model.Name(), oldVersion))
}

// activate retires the old version, makes the new version active, and points the views to it.
func (v *Versions) activate(ctx context.Context, tx pgx.Tx, oldVersion, newVersion rebuild.Version) error {
	statements := []struct {
		sql  string
		args []any
	}{
		{
			`UPDATE {meta}.versions SET state = 'retired' WHERE consumer = $1 AND version = $2`,
			[]any{v.model.Name(), oldVersion.Number},
		},
		{
			`UPDATE {meta}.versions SET state = 'active', switched_at = now() WHERE consumer = $1 AND version = $2`,
			[]any{v.model.Name(), newVersion.Number},
		},
		{
			`UPDATE {meta}.consumers SET active_version = $2, filled_version = $2, withdrawn = false
				WHERE consumer = $1`,
			[]any{v.model.Name(), newVersion.Number},
		},
	}
	for _, statement := range statements {
		if _, err := tx.Exec(ctx, v.store.SQL(statement.sql), statement.args...); err != nil {
			return err
		}
	}

	// If the schema version changes, so do those of the mirrors, and their new versions have read the new rows.
	if newVersion.SchemaVersion == oldVersion.SchemaVersion {
		if err := v.renewMirrors(ctx, tx, newVersion.Number); err != nil {
			return err
		}
	}

	return v.store.createViewsWithRetry(ctx, tx, v.model, newVersion.Number)
}

// isLockTimeout reports whether a statement has given up waiting for a lock.
func isLockTimeout(err error) bool { return pg.SQLState(err) == codeLockNotAvailable }
