package pgstore

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/engine/rebuild"
	"github.com/cqrsflow/cqrsflow/internal/engine/runner"
)

// Progress is how far a version of a projection has processed a partition. Next is the next offset to read. For a
// version that has processed nothing yet, there is a single Progress whose Aggregate is empty.
type Progress struct {
	Consumer      string
	Version       int
	SchemaVersion int
	State         rebuild.State
	Aggregate     string
	Source        runner.Source
	Partition     int32
	Next          int64
}

// Progress returns the progress of all projections, in the versions that are active or being built.
func (s *Store) Progress(ctx context.Context) ([]Progress, error) {
	rows, _ := s.pool.Query(ctx,
		`SELECT v.consumer, v.version, v.schema_version, v.state, coalesce(c.aggregate, ''), coalesce(c.source, ''),
			coalesce(c.partition, 0), coalesce(c.next_offset, 0)
		FROM {meta}.versions v LEFT JOIN {meta}.checkpoints c ON c.consumer = v.consumer AND c.version = v.version
		WHERE v.state IN ('active', 'building')`)
	out, err := pgx.CollectRows(rows, pgx.RowToStructByPos[Progress])
	return out, s.wrapError("read the progress of projections", err)
}

// DeadLetteredStream is a stream that a projection has dead-lettered.
type DeadLetteredStream struct {
	Consumer, Aggregate string
	Stream              event.StreamKey
	// Events counts the rejected event and the events behind it.
	Events int
	// Reason is why the first event was rejected.
	Reason string
	// Since is when the stream was dead-lettered.
	Since time.Time
	// Retry reports whether the stream is marked to be retried.
	Retry bool
	// All is the total number of streams that the projection has dead-lettered, including those beyond the limit of
	// DeadLetteredStreams.
	All int
}

// DeadLetteredStreams returns the selected dead-lettered streams of the active versions. For each consumer, it returns
// at most limit streams, oldest first.
func (s *Store) DeadLetteredStreams(ctx context.Context, selection Selection, limit int) ([]DeadLetteredStream, error) {
	rows, _ := s.pool.Query(ctx, `SELECT consumer, aggregate, stream, events, reason, since, retry, of FROM (
			SELECT *, count(*) OVER (PARTITION BY consumer) AS of,
				row_number() OVER (PARTITION BY consumer ORDER BY since, stream) AS place
			FROM (
				SELECT k.consumer, k.aggregate, k.stream, count(*) AS events,
					(array_agg(k.reason ORDER BY k."offset"))[1] AS reason,
					min(k.dead_lettered_at) AS since, bool_or(k.retry) AS retry
				FROM (SELECT * FROM {meta}.dead_letters`+whereSelected+`) k
					JOIN {meta}.consumers p ON p.consumer = k.consumer AND p.active_version = k.version
				GROUP BY k.consumer, k.aggregate, k.stream
			) streams
		) placed WHERE place <= $5 ORDER BY consumer, place`, append(selection.args(), limit)...)
	out, err := pgx.CollectRows(rows, pgx.RowToStructByPos[DeadLetteredStream])
	return out, s.wrapError("list dead-lettered streams", err)
}
