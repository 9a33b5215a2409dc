package readstore

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/pg"
)

// EffectiveCommands returns the streams to which commands were sent that have appended events, by the ID of the
// command. It looks for some IDs, also with a suffix that begins with a dot.
func EffectiveCommands(ctx context.Context, db pg.DB, firstIDs []string) (map[string][]event.Address, error) {
	// The slash is the character after the dot. OFFSET 0 makes PostgreSQL use the index for each ID.
	rows, _ := db.Query(ctx, `SELECT DISTINCT e.* FROM unnest($1::text[]) AS first (id), LATERAL (
		SELECT causation_id, tenant, coalesce(subject_aggregate, aggregate), coalesce(subject_stream, stream)
		FROM {views}.all_history_events_with_deleted
		WHERE causation_id >= first.id AND causation_id < first.id || '/' OFFSET 0) AS e`, firstIDs)

	streams := map[string][]event.Address{}
	var id string
	var to event.Address
	_, err := pgx.ForEachRow(rows, []any{&id, &to.Tenant, &to.Aggregate, &to.Stream}, func() error {
		streams[id] = append(streams[id], to)
		return nil
	})
	return streams, StoreError(ctx, "find the commands that have taken effect", err)
}
