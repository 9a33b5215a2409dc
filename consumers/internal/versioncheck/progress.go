package versioncheck

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// progress is how far a custom projection or index has applied the log. A recorder passes it only the events that it
// has applied, because its function may hang or fail at the others.
type progress struct {
	next map[logPartition]int64
	// failed contains the streams with dead letters or dropped events.
	failed map[event.Address]bool
}

type logPartition struct {
	log    string
	number int32
}

// readProgress returns the combined progress of some versions of a read model.
func readProgress(ctx context.Context, db pg.DB, versions modelVersions) (progress, error) {
	numbers := make([]int, len(versions))
	for i, version := range versions {
		numbers[i] = version.Number
	}

	const own = ` WHERE consumer = $1 AND version = ANY($2) AND source = 'events'`
	p := progress{next: map[logPartition]int64{}, failed: map[event.Address]bool{}}
	var partition logPartition
	var next int64
	rows, _ := db.Query(ctx, `SELECT aggregate, partition, next_offset FROM {meta}.checkpoints`+own,
		versions[0].Model, numbers)
	_, err := pgx.ForEachRow(rows, []any{&partition.log, &partition.number, &next}, func() error {
		p.next[partition] = max(p.next[partition], next)
		return nil
	})
	if err != nil {
		return p, err
	}

	var key event.StreamKey
	rows, _ = db.Query(ctx, `SELECT aggregate, stream FROM {meta}.dead_letters`+own+`
		UNION SELECT aggregate, stream FROM {meta}.dropped`+own, versions[0].Model, numbers)
	_, err = pgx.ForEachRow(rows, []any{&partition.log, &key}, func() error {
		p.failed[key.In(partition.log)] = true
		return nil
	})
	return p, err
}

// hasPassed reports whether the checkpoints are after a stream's events.
func (p progress) hasPassed(s *stream) bool {
	last := s.events[len(s.events)-1]
	return last.Offset < p.next[logPartition{s.address.Log(), last.Partition}]
}
