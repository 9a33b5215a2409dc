package postgres

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers/internal/rebuild"
	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/internal/operator"
)

// announceReset makes readers discard what they know about the read models, when the transaction commits. The payload
// is readstore.ResetPayload.
const announceReset = `pg_notify('` + Channel + `', 'reset')`

// MarkFilled implements rebuild.Store.
func (v *Versions) MarkFilled(ctx context.Context, version int, targets []runner.End) error {
	err := pgx.BeginFunc(ctx, v.store.pool, func(tx pgx.Tx) error {
		// The lock excludes markEmpty, so the checkpoints cannot be deleted between the check and the mark.
		versions, err := v.store.lock(ctx, tx, v.model, dropTimeout)
		active, _ := rebuild.Of(versions, operator.VersionActive)
		if err != nil || active.Number != version || active.IsFilled {
			return err
		}

		checkpoints, err := v.store.checkpointsOf(ctx, tx, v.model.Name(), version)
		if err != nil || !rebuild.CaughtUp(targets, nil, checkpoints, 0) {
			return err
		}

		_, err = tx.Exec(ctx, v.store.SQL(`UPDATE {meta}.consumers SET filled_version = $2, withdrawn = false
			WHERE consumer = $1 RETURNING `+announceReset), v.model.Name(), version)
		if err != nil || !active.IsWithdrawn {
			return err
		}

		return v.store.createViewsWithRetry(ctx, tx, v.model, version)
	})
	return v.wrapError("record the first catch-up", err)
}

// markEmpty undoes MarkFilled. It also updates an active version that has no mark, so that MarkFilled waits for the
// transaction. It notifies the readers in any case, because the whole table may be new.
func (s catalog) markEmpty(ctx context.Context, tx pgx.Tx, projection string, version int) error {
	_, err := tx.Exec(ctx, s.SQL(`WITH emptied AS (
			UPDATE {meta}.consumers SET filled_version = 0
			WHERE consumer = $1 AND $2 IN (filled_version, active_version)
		) SELECT `+announceReset), projection, version)
	return err
}
