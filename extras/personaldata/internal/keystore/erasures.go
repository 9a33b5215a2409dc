package keystore

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// FindErasures returns the last erasure of the subject of each new key. An erasure counts if it concerned the key's
// stream, or if it left none of the subject's data in the tenant. The latter matters if a corrected command goes to
// another stream than the original one. The erasures of RecordErasureWithoutData count, too.
func (s *Store) FindErasures(
	ctx context.Context, names pg.Names, keys []personal.Key,
) (personal.Erasures, error) {
	query := `WITH own AS (SELECT * FROM ` + KeysTable(names) + ` WHERE subject = $1 AND tenant = $2)
		SELECT greatest(max(erased_at), (
			SELECT erased_at FROM ` + lostErasuresTable(names) + `
			WHERE (stream, aggregate, tenant, subject) = ('', '', $2, $1)))
		FROM own
		WHERE (aggregate, stream) = ($3, $4)
			OR erased_at <= coalesce((SELECT min(recorded_time) FROM own WHERE erased_at IS NULL), 'infinity')`

	erasures := personal.Erasures{}
	for _, key := range keys {
		stream := key.Address
		var erasedAt *time.Time
		err := s.pool.QueryRow(ctx, query, key.Subject, stream.Tenant, stream.Aggregate, stream.Stream).Scan(&erasedAt)
		if err != nil {
			return nil, readstore.StoreError(ctx, "look up the erasures of a subject", err)
		}

		if erasedAt != nil {
			scope := personal.Scope{
				Tenant: stream.Tenant, Aggregate: stream.Aggregate, Stream: stream.Stream, Subject: key.Subject,
			}
			erasures[scope] = *erasedAt
		}
	}

	return erasures, nil
}

// HasLiveKeys reports whether the events before that of a new key have unerased keys of the same subject in the same
// stream.
func (s *Store) HasLiveKeys(ctx context.Context, key *personal.Key) (found bool, err error) {
	stream := key.Address
	err = s.pool.QueryRow(ctx, `SELECT EXISTS (SELECT FROM `+s.keys+`
		WHERE (stream, aggregate, tenant, subject) = ($1, $2, $3, $4) AND version < $5 AND erased_at IS NULL)`,
		stream.Stream, stream.Aggregate, stream.Tenant, key.Subject, int64(key.Version)).Scan(&found)
	return found, readstore.StoreError(ctx, "look up the keys of a subject", err)
}

// RecordErasureWithoutData records the erasure of a subject that no stream has. Such an erasure leaves neither an event
// nor an erased key, but a record that a seek has skipped can still have the subject's data.
func RecordErasureWithoutData(ctx context.Context, db pg.DB, tenant, subject string, at time.Time) error {
	var batch pgx.Batch
	batch.Queue(Durable)
	batch.Queue(`INSERT INTO `+lostErasuresTable(db.Names)+` AS old (tenant, aggregate, stream, subject, erased_at)
		VALUES ($1, '', '', $2, $3) ON CONFLICT (stream, aggregate, tenant, subject)
			DO UPDATE SET erased_at = greatest(old.erased_at, excluded.erased_at)`, tenant, subject, at)
	return readstore.StoreError(ctx, "record the erasure of a subject without data", db.SendBatch(ctx, &batch).Close())
}
