package postgres

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// EventCheckpoint is how far a projection has processed a partition of an events topic.
type EventCheckpoint struct {
	Aggregate string
	Partition int32
	// TopicID identifies the log that Next refers to, as in readmodel.Partition.
	TopicID [16]byte
	// Next is the offset to read next.
	Next int64
	// Seek is the number of the last seek, or 0.
	Seek int64
	// ReplayFirst and ReplayEnd are the fields First and From of that seek (see topology.Seek).
	ReplayFirst, ReplayEnd int64
}

// EventCheckpoints returns the checkpoints of a version of a projection. There are none if the database has never
// been migrated.
func (s *Store) EventCheckpoints(ctx context.Context, projection string, version int) ([]EventCheckpoint, error) {
	rows, _ := s.pool.Query(ctx, `SELECT aggregate, partition, topic_id, next_offset, seek[1], replay_first, seek[2]
		FROM {meta}.checkpoints WHERE consumer = $1 AND version = $2 AND source = 'events'`, projection, version)
	checkpoints, err := pgx.CollectRows(rows, pgx.RowToStructByPos[EventCheckpoint])
	if pg.SQLState(err) == codeUndefinedTable {
		return nil, nil
	}

	return checkpoints, s.wrapError("read the checkpoints of "+projection, err)
}
