package keystore

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

func lostErasuresTable(names pg.Names) string {
	return pgx.Identifier{names.Of(schemaSuffix), "lost_erasures"}.Sanitize()
}

// RecordLostErasures records the erasures that the log may lack: those of the keys that were erased at or after a time,
// and further Forgotten events. It calls visit with the time of the last such erasure of each stream, whose address
// has no boundary. It can be repeated. The tables must exist.
func RecordLostErasures(
	ctx context.Context, database pg.Database, names pg.Names, since time.Time, further *Erasures,
	visit func(stream event.Address, erasedAt time.Time),
) error {
	conn, err := database.Connect(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close(ctx) }()

	var batch pgx.Batch
	batch.Queue(Durable)
	batch.Queue(`
		WITH recorded AS (
			INSERT INTO `+lostErasuresTable(names)+` AS old (tenant, aggregate, stream, subject, erased_at)
			SELECT tenant, aggregate, stream, subject, max(erased_at) FROM (
				SELECT tenant, aggregate, stream, subject, erased_at FROM `+KeysTable(names)+` WHERE erased_at >= $7
				UNION ALL
				SELECT tenant, aggregate, stream, coalesce(subject, ''), recorded_time FROM `+erasuresTable+`
			) erasures GROUP BY tenant, aggregate, stream, subject
			ON CONFLICT (stream, aggregate, tenant, subject)
				DO UPDATE SET erased_at = greatest(old.erased_at, excluded.erased_at)
			RETURNING tenant, aggregate, stream, erased_at)
		SELECT tenant, aggregate, stream, max(erased_at) FROM recorded GROUP BY tenant, aggregate, stream`,
		append(further.columns(), since)...).Query(func(rows pgx.Rows) error {
		var stream event.Address
		var erasedAt time.Time
		columns := []any{&stream.Tenant, &stream.Aggregate, &stream.Stream, &erasedAt}
		_, err := pgx.ForEachRow(rows, columns, func() error {
			visit(stream, erasedAt)
			return nil
		})
		return err
	})
	err = conn.SendBatch(ctx, &batch).Close()
	return readstore.StoreError(ctx, "record the erasures that the log lacks", err)
}

// LostErasures returns the erasures that RecordLostErasures has recorded.
func (s *Store) LostErasures(ctx context.Context, names pg.Names) (personal.Erasures, error) {
	erasures := personal.Erasures{}
	var scope personal.Scope
	var erasedAt time.Time
	rows, _ := s.pool.Query(ctx, `SELECT tenant, aggregate, stream, subject, erased_at
		FROM `+lostErasuresTable(names)+` WHERE stream <> ''`)
	columns := []any{&scope.Tenant, &scope.Aggregate, &scope.Stream, &scope.Subject, &erasedAt}
	_, err := pgx.ForEachRow(rows, columns, func() error {
		erasures[scope] = erasedAt
		return nil
	})
	return erasures, readstore.StoreError(ctx, "read the erasures that the log lacks", err)
}
