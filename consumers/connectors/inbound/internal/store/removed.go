package store

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers/internal/jobqueue"
)

// Removed is an inbound that has stored state, but is no longer in the program.
type Removed struct {
	Name string
	Progress
}

// Removed returns all inbounds that have begun to read, except for the declared ones.
func (s *Store) Removed(ctx context.Context, declared []string) (removed []Removed, err error) {
	err = s.transact(ctx, "list the inbounds", func(t tables) error {
		var name string
		var topicID []byte
		var offsets []int64
		var epochs []int32
		rows := t.query(ctx, `SELECT name, topic_id, offsets, epochs FROM {s}.inbounds
			WHERE topic_id IS NOT NULL AND name <> ALL(coalesce($1::text[], '{}')) ORDER BY name`, declared)
		_, err := pgx.ForEachRow(rows, []any{&name, &topicID, &offsets, &epochs}, func() error {
			progress := Progress{TopicID: [16]byte(topicID), Positions: fromColumns(offsets, epochs)}
			removed = append(removed, Removed{Name: name, Progress: progress})
			return nil
		})
		return err
	})
	return removed, err
}

// Forget deletes the progress and all records of the inbound, unless a process has its lease. It reports whether it has
// deleted them.
func (s *Store) Forget(ctx context.Context) (forgotten bool, err error) {
	err = s.transact(ctx, "delete the state", func(t tables) error {
		deleted, err := t.exec(ctx, `DELETE FROM {s}.inbounds WHERE name = $1 AND lease_until <= now()`, s.name)
		forgotten = deleted > 0
		if !forgotten {
			return err
		}

		return jobqueue.DiscardAll(ctx, t.tx, s.db.Names, s.name)
	})
	return forgotten, err
}
