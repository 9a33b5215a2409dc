package readstore

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// CommandWithEvents is a command that has taken effect. The address To has no boundary.
type CommandWithEvents struct {
	ID, Principal string
	To            event.Address
}

// CommandsWithEvents returns the commands that have appended events, and have one of some IDs, also with a suffix that
// begins with a dot.
func CommandsWithEvents(ctx context.Context, db pg.DB, firstIDs []string) ([]CommandWithEvents, error) {
	// The slash is the character after the dot. OFFSET 0 makes PostgreSQL use the index for each ID.
	rows, _ := db.Query(ctx, `SELECT DISTINCT e.* FROM unnest($1::text[]) AS first (id), LATERAL (
		SELECT causation_id, coalesce(principal, '') AS principal, tenant,
			coalesce(subject_aggregate, aggregate) AS aggregate, coalesce(subject_stream, stream) AS stream
		FROM {views}.all_history_events_with_deleted
		WHERE causation_id >= first.id AND causation_id < first.id || '/' OFFSET 0) AS e`, firstIDs)

	commands, err := pgx.CollectRows(rows, func(row pgx.CollectableRow) (c CommandWithEvents, err error) {
		err = row.Scan(&c.ID, &c.Principal, &c.To.Tenant, &c.To.Aggregate, &c.To.Stream)
		return c, err
	})
	return commands, StoreError(ctx, "find the commands that have taken effect", err)
}

// HasCommandsWithEvents reports whether CommandsWithEvents would find anything for an ID.
func HasCommandsWithEvents(ctx context.Context, db pg.DB, firstID string) (exists bool, err error) {
	// The order makes PostgreSQL use the index, even if it expects many matches.
	err = db.QueryRow(ctx, `SELECT count(*) > 0 FROM (SELECT FROM {views}.all_history_events_with_deleted
		WHERE causation_id >= $1::text AND causation_id < $1::text || '/' ORDER BY causation_id LIMIT 1) AS first`,
		firstID).Scan(&exists)
	return exists, StoreError(ctx, "find the commands that have taken effect", err)
}

// EffectiveCommands returns the streams of the result of CommandsWithEvents, by the ID of the command.
func EffectiveCommands(ctx context.Context, db pg.DB, firstIDs []string) (map[string][]event.Address, error) {
	commands, err := CommandsWithEvents(ctx, db, firstIDs)
	streams := map[string][]event.Address{}
	for _, command := range commands {
		streams[command.ID] = append(streams[command.ID], command.To)
	}

	return streams, err
}

// PaddedStreamLengths returns the lengths of the IDs that are whole numbers with leading zeros, among the streams of a
// type in a tenant.
func PaddedStreamLengths(ctx context.Context, db pg.DB, tenant, aggregate string) (lengths []int, err error) {
	err = db.QueryRow(ctx, `SELECT coalesce(array_agg(DISTINCT length(stream)), '{}')
		FROM {views}.all_history_events_with_deleted
		WHERE stream > '0' AND stream < '1' AND stream ~ '^[0-9]+$' AND aggregate = $1 AND tenant = $2 AND version = 1`,
		aggregate, tenant).Scan(&lengths)
	return lengths, StoreError(ctx, "find the streams with leading zeros", err)
}

// ExistingStreams returns those of some streams that have events.
func ExistingStreams(ctx context.Context, db pg.DB, tenant, aggregate string, ids []string) (map[string]bool, error) {
	rows, _ := db.Query(ctx, `SELECT stream FROM {views}.all_history_events_with_deleted
		WHERE stream = ANY ($1) AND aggregate = $2 AND tenant = $3 AND version = 1`, ids, aggregate, tenant)

	exists := map[string]bool{}
	var id string
	_, err := pgx.ForEachRow(rows, []any{&id}, func() error {
		exists[id] = true
		return nil
	})
	return exists, StoreError(ctx, "find streams", err)
}
