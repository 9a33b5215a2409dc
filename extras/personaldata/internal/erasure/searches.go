package erasure

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/encryption"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/keystore"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

const searchAction = "search for copies of erased values"

// Search contains retained keys of one subject, whose values are to be searched for.
type Search struct {
	Tenant, Subject string
	Keys            []encryption.KeyID
	// Aggregates are the aggregate types of the keys' events.
	Aggregates []string
}

// DueSearches returns the keys that await the search, for a limited number of subjects. The order is random, so that
// a search that keeps failing does not block the others.
func (s Store) DueSearches(ctx context.Context) ([]Search, error) {
	return s.searches(ctx, keystore.AwaitsSearch+` GROUP BY tenant, subject ORDER BY random() LIMIT 1000`)
}

// SearchesOf groups keys by their subjects.
func (s Store) SearchesOf(ctx context.Context, keys []encryption.KeyID) ([]Search, error) {
	return s.searches(ctx, `id = ANY ($1::uuid[]) GROUP BY tenant, subject`, keys)
}

func (s Store) searches(ctx context.Context, selection string, args ...any) ([]Search, error) {
	rows, _ := s.DB.Query(ctx, `SELECT tenant, subject, array_agg(id), array_agg(DISTINCT aggregate)
		FROM `+keystore.KeysTable(s.DB.Names)+` WHERE `+selection, args...)
	searches, err := pgx.CollectRows(rows, pgx.RowToStructByPos[Search])
	return searches, readstore.StoreError(ctx, searchAction, err)
}

// OwnStreams returns the streams that have or had keys of a search's subject, and those that have its ID.
func (s Store) OwnStreams(ctx context.Context, search Search) ([]event.Address, error) {
	return s.addresses(ctx, `
		SELECT tenant, aggregate, stream FROM `+keystore.KeysTable(s.DB.Names)+` WHERE tenant = $1 AND subject = $2
		UNION
		SELECT tenant, aggregate, stream FROM {views}.all_history_events_with_deleted
		WHERE tenant = $1 AND stream = $2 AND version = 1`, search.Tenant, search.Subject)
}

// OthersStreams returns streams of an aggregate type whose personal data is all readable, and belongs to other subjects
// than that of a search.
func (s Store) OthersStreams(ctx context.Context, search Search, aggregate string, limit int) ([]event.Address, error) {
	return s.addresses(ctx, `
		SELECT tenant, aggregate, stream FROM `+keystore.KeysTable(s.DB.Names)+`
		WHERE tenant = $1 AND aggregate = $3 AND stream <> $2 GROUP BY stream, aggregate, tenant
		HAVING bool_and(subject <> $2 AND erased_at IS NULL AND wrapped IS NOT NULL) ORDER BY stream DESC LIMIT $4`,
		search.Tenant, search.Subject, aggregate, limit)
}

func (s Store) addresses(ctx context.Context, query string, args ...any) ([]event.Address, error) {
	rows, _ := s.DB.Query(ctx, query, args...)
	streams, err := pgx.CollectRows(rows, func(row pgx.CollectableRow) (stream event.Address, err error) {
		err = row.Scan(&stream.Tenant, &stream.Aggregate, &stream.Stream)
		return stream, err
	})
	return streams, readstore.StoreError(ctx, searchAction, err)
}

// RecordFindings stores the result of a search. A key that was destroyed meanwhile does not count as searched unless
// something was found, because the search may have lacked its values.
func (s Store) RecordFindings(ctx context.Context, findings keystore.Findings) error {
	var batch pgx.Batch
	batch.Queue(keystore.Durable)
	findings.Queue(&batch, keystore.KeysTable(s.DB.Names), `(wrapped IS NOT NULL OR found.fields <> '')`)
	return readstore.StoreError(ctx, searchAction, s.DB.SendBatch(ctx, &batch).Close())
}
