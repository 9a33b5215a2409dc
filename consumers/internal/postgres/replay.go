package postgres

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers/internal/rebuild"
	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// cleanupTimeout limits the time for dropping the version of a replay.
const cleanupTimeout = 10 * time.Second

// replay is a temporary version of a read model, which is filled from the log to be compared with a stored version.
//
// While a snapshot is open, PostgreSQL keeps all versions of all rows, and a row that changes for each event gets ever
// slower. So a replay is filled twice: up to checkpoints that were read earlier, and then up to those of the snapshot.
type replay struct {
	manager    *Versions
	projection readmodel.Projection
	base       runner.Config
	number     int
	// ends are the checkpoints up to which the version has been filled.
	ends []rebuild.Checkpoint
}

// beginReplay creates the version of a replay, which must be closed. It removes the version of an earlier replay, which
// then fails if it is still running.
func (v *Versions) beginReplay(
	ctx context.Context, projection readmodel.Projection, base runner.Config,
) (*replay, error) {
	r := &replay{manager: v, projection: projection, base: base}
	err := v.change(ctx, "begin a verification", func(tx pgx.Tx, all []rebuild.Version) error {
		if old, ok := rebuild.Of(all, operator.VersionVerifying); ok {
			if err := v.store.drop(ctx, tx, v.model.Name(), old.Number); err != nil {
				return err
			}
		}

		next, err := v.store.insertVersion(ctx, tx, v.model.Name(), v.model.SchemaVersion(), operator.VersionVerifying)
		r.number = next.Number
		return err
	})
	return r, err
}

// close drops the version, even if ctx has ended. If that fails, the next replay drops it.
func (r *replay) close(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	store := r.manager.store
	_ = pg.WithoutTimeouts(ctx, store.pool, func(tx pgx.Tx) error {
		return store.drop(ctx, tx, r.manager.model.Name(), r.number)
	})
}

// fillTo fills the version up to the checkpoints of the stored version. progress may be nil.
func (r *replay) fillTo(ctx context.Context, ends []rebuild.Checkpoint, progress func(done, total int64)) error {
	if len(beyond(r.ends, ends)) > 0 { // That happens after a crash of PostgreSQL.
		return fmt.Errorf("%w: the stored version of %s has moved back; compare it again",
			event.ErrUnavailable, r.manager.model.Name())
	}

	if err := r.manager.fill(ctx, r.projection, r.base, r.number, beyond(ends, r.ends), progress); err != nil {
		return err
	}

	r.ends = ends
	return nil
}

// read calls f with the tables of the replay, and a transaction in which they can be read.
func (r *replay) read(ctx context.Context, f func(pgx.Tx, []*table) error) error {
	store, model := r.manager.store, r.manager.model
	err := pg.WithoutTimeouts(ctx, store.pool, func(tx pgx.Tx) error {
		// The lock keeps a later replay from dropping the tables, which would then seem to have no differences.
		var isPresent bool
		err := tx.QueryRow(ctx, store.SQL(`SELECT EXISTS (SELECT FROM {meta}.versions
			WHERE consumer = $1 AND version = $2 FOR SHARE)`), model.Name(), r.number).Scan(&isPresent)
		if err != nil {
			return err
		}
		if !isPresent {
			return fmt.Errorf("%w: another verification has begun", event.ErrUnavailable)
		}

		tables, err := listTables(ctx, tx, store.Version(model.Name(), r.number), model)
		if err != nil {
			return err
		}

		return f(tx, tables)
	})
	return store.wrapError("compare the tables of "+model.Name(), err)
}

// pairs calls visit for each table of the replay, paired with the same table in a snapshot of the stored version.
func (r *replay) pairs(ctx context.Context, stored *Snapshot, visit func(tablePair) error) error {
	return r.read(ctx, func(tx pgx.Tx, replayed []*table) error {
		model := r.manager.model
		storedTables, err := listTables(ctx, stored.Tx, r.manager.store.Version(model.Name(), stored.Version), model)
		if err != nil {
			return err
		}

		for _, t := range replayed {
			pair := tablePair{oldTable: findTable(storedTables, t.name), oldTx: stored.Tx, newTable: t, newTx: tx}
			if err := visit(pair); err != nil {
				return fmt.Errorf("table %s: %w", t.name, err)
			}
		}

		return nil
	})
}
