package readstore

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// preferOrderedScans applies to the rest of a transaction. It makes the planner read an index in order, which stops at
// the limit. Otherwise, it would read and sort all rows of a stream or a tenant that its statistics take for small. A
// sort that cannot be avoided then looks expensive, which must not cause a compilation.
const preferOrderedScans = `SELECT set_config('enable_sort', 'off', true), set_config('jit', 'off', true)`

// readInOrder runs a statement with preferOrderedScans, in one round trip, and returns the result of collect.
func readInOrder[T any](
	ctx context.Context, db pg.DB, limit int, scan pgx.RowToFunc[T], sizeOf func(*T) int, sql string, args ...any,
) (items []T, more bool, err error) {
	var batch pgx.Batch
	batch.Queue(preferOrderedScans)
	batch.Queue(db.SQL(sql), args...).Query(func(rows pgx.Rows) (err error) {
		items, more, err = collect(rows, limit, scan, sizeOf)
		return err
	})
	err = db.SendBatch(ctx, &batch).Close()
	return items, more, err
}
