package keystore

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/internal/postgres/pgschema"
	"github.com/cqrsflow/cqrsflow/internal/readside/readstore"
	"github.com/cqrsflow/cqrsflow/internal/schema/personal"
)

func lostErasuresTable(names pgschema.Names) string {
	return pgx.Identifier{names.Of(schemaSuffix), "lost_erasures"}.Sanitize()
}

// RecordLostErasures records the erasures that the log may lack: those of the keys that were erased at or after a time,
// and further Forgotten events. It returns the number of streams with such erasures. It can be repeated. The tables
// must exist.
func RecordLostErasures(
	ctx context.Context, database pgschema.Database, names pgschema.Names, since time.Time, further *Erasures,
) (streams int64, err error) {
	conn, err := database.Connect(ctx)
	if err != nil {
		return 0, err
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
			RETURNING tenant, aggregate, stream)
		SELECT count(DISTINCT (tenant, aggregate, stream)) FROM recorded`, append(further.columns(), since)...).
		QueryRow(func(row pgx.Row) error { return row.Scan(&streams) })
	err = conn.SendBatch(ctx, &batch).Close()
	return streams, readstore.StoreError(ctx, "record the erasures that the log lacks", err)
}

// LostErasures returns the erasures that RecordLostErasures has recorded.
func (s *Store) LostErasures(ctx context.Context, names pgschema.Names) (personal.Erasures, error) {
	erasures := personal.Erasures{}
	var scope personal.Scope
	var erasedAt time.Time
	rows, _ := s.pool.Query(ctx, `SELECT tenant, aggregate, stream, subject, erased_at FROM `+lostErasuresTable(names))
	columns := []any{&scope.Tenant, &scope.Aggregate, &scope.Stream, &scope.Subject, &erasedAt}
	_, err := pgx.ForEachRow(rows, columns, func() error {
		erasures[scope] = erasedAt
		return nil
	})
	return erasures, readstore.StoreError(ctx, "read the erasures that the log lacks", err)
}
