package keystore

import (
	"context"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/postgres/pgschema"
	"github.com/cqrsflow/cqrsflow/internal/readside/readstore"
	"github.com/cqrsflow/cqrsflow/internal/schema/personal"
)

// FindErasures returns the last erasure of the subject of each new key. An erasure counts if it concerned the key's
// stream, or if it left none of the subject's data in the tenant. The latter matters if a corrected command goes to
// another stream than the original one.
func (s *Store) FindErasures(
	ctx context.Context, names pgschema.Names, keys []personal.Key,
) (personal.Erasures, error) {
	query := `WITH own AS (SELECT * FROM ` + KeysTable(names) + ` WHERE subject = $1 AND tenant = $2)
		SELECT max(erased_at) FROM own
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
