package pgstore

import (
	"context"

	"github.com/jackc/pgx/v5"
)

// announceReset makes readers discard what they know about the read models, when the transaction commits. The payload
// is readstore.ResetPayload.
const announceReset = `pg_notify('` + Channel + `', 'reset')`

// MarkFilled implements rebuild.Store.
func (v *Versions) MarkFilled(ctx context.Context, version int) error {
	_, err := v.store.pool.Exec(ctx, `UPDATE {meta}.consumers SET filled_version = $2
		WHERE consumer = $1 AND active_version = $2 AND filled_version <> $2 RETURNING `+announceReset,
		v.model.Name(), version)
	return v.wrapError("record the first catch-up", err)
}

// markEmpty undoes MarkFilled. It notifies the readers in any case, because the whole table may be new.
func (s catalog) markEmpty(ctx context.Context, tx pgx.Tx, projection string, version int) error {
	_, err := tx.Exec(ctx, s.SQL(`WITH emptied AS (
			UPDATE {meta}.consumers SET filled_version = 0 WHERE consumer = $1 AND filled_version = $2
		) SELECT `+announceReset), projection, version)
	return err
}
