package readstore

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// EventOffsets is how far the active version of a read model has read the events topics.
type EventOffsets struct {
	// Version is 0 if the read model has no checkpoint.
	Version int
	// Next contains the next offset to read. The offsets of its keys are 0.
	Next map[event.Position]int64
}

// Covers reports whether no offset is lower than in other.
func (o EventOffsets) Covers(other EventOffsets) bool {
	for partition, next := range other.Next {
		if o.Next[partition] < next {
			return false
		}
	}

	return true
}

// ReadEventOffsets returns the offsets of a read model.
func ReadEventOffsets(ctx context.Context, db pg.DB, model string) (EventOffsets, error) {
	rows, _ := db.Query(ctx, `SELECT c.version, c.aggregate, c.partition, c.next_offset
		FROM {meta}.checkpoints c
		JOIN {meta}.consumers p ON p.consumer = c.consumer AND p.active_version = c.version
		WHERE c.consumer = $1 AND c.source = 'events'`, model)

	offsets := EventOffsets{Next: map[event.Position]int64{}}
	var partition event.Position
	var next int64
	targets := []any{&offsets.Version, &partition.Aggregate, &partition.Partition, &next}
	_, err := pgx.ForEachRow(rows, targets, func() error {
		offsets.Next[partition] = next
		return nil
	})
	return offsets, StoreError(ctx, "read the checkpoints of "+model, err)
}
