package history

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
	"github.com/cqrsflow/cqrsflow/event"
)

// ClearMessages removes the messages and field errors from all stored outcomes of some streams, in all versions.
func ClearMessages(ctx context.Context, store *postgres.Store, streams []event.Address) error {
	var aggregates, ids, tenants []string
	for _, stream := range streams {
		aggregates = append(aggregates, stream.Aggregate)
		ids = append(ids, string(stream.Stream))
		tenants = append(tenants, stream.Tenant)
	}

	return clearMessages(ctx, store, `(aggregate, stream, tenant) IN (
		SELECT * FROM unnest($1::text[], $2::text[], $3::text[]))`, aggregates, ids, tenants)
}

// ClearErased is like ClearMessages, for all outcomes that precede an erasure of their stream. The views already leave
// these messages out. Several processes can call it at the same time.
func ClearErased(ctx context.Context, store *postgres.Store) error {
	return clearMessages(ctx, store, `EXISTS (SELECT FROM {views}.all_history_events_with_deleted f
		WHERE f.type = 'cqrsflow.v1.Forgotten' AND f.aggregate = o.aggregate AND f.stream = o.stream
			AND f.tenant = o.tenant AND f.recorded_time >= o.recorded_time)`)
}

func clearMessages(ctx context.Context, store *postgres.Store, condition string, args ...any) error {
	versions, err := servedVersions(ctx, store)
	if err != nil {
		return err
	}

	for _, version := range versions {
		// The rows are locked in order, so that two processes cannot deadlock.
		table := pgx.Identifier{store.Version(Model{}.Name(), version), "eventless"}.Sanitize()
		_, err := store.Pool().Exec(ctx, `UPDATE `+table+` SET message = NULL, fields = NULL
			WHERE (aggregate, partition, outcome_offset) IN (
				SELECT aggregate, partition, outcome_offset FROM `+table+` o
				WHERE (message IS NOT NULL OR fields IS NOT NULL) AND `+condition+` ORDER BY 1, 2, 3 FOR UPDATE)`, args...)
		if err != nil {
			return fmt.Errorf("clear the messages in version %d of the history: %w", version, err)
		}
	}

	return nil
}
