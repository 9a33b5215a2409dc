package pgstore

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/internal/engine/runner"
	"github.com/cqrsflow/cqrsflow/topology"
)

// queueDiscard queues the statements for a batch that moves the checkpoint without reading events (see
// runner.Batch.FirstValid).
func (s *session) queueDiscard(statements *pgx.Batch, batch *runner.Batch) {
	isSeek := batch.To.Seek.Number != batch.From.Seek.Number
	if isSeek && batch.To.Seek.SkipsWaiting {
		s.queue(statements, `DELETE FROM {meta}.waiting WHERE`+inPartition)
		s.queue(statements, `DELETE FROM {meta}.dead_letters WHERE`+inPartition+
			`AND "offset" IN (SELECT "offset" FROM (`+lettersWithDue+`) letters WHERE due)`)
	}

	// A dead letter stays while its event is read again, because only a retry may have the event handled.
	const outsideRange = `AND ("offset" < $6 OR "offset" >= $7)`
	s.queue(statements, `DELETE FROM {meta}.dead_letters WHERE`+inPartition+outsideRange,
		*batch.FirstValid, max(batch.To.Next, batch.To.Seek.From))
	s.queue(statements, `DELETE FROM {meta}.waiting WHERE`+inPartition+outsideRange, *batch.FirstValid, batch.To.Next)

	// An event stays dropped in a replay. But after a loss, other events can have its offset.
	if batch.To.TopicID != batch.From.TopicID {
		s.queue(statements, `DELETE FROM {meta}.dropped WHERE`+inPartition+`AND "offset" >= $6`, batch.To.Next)
	}

	s.queue(statements, promoteStreams, nil)
	Queue{session: s}.queueReview(statements, nil)
}

// queueSeek queues the statement that stores the fields of a seek that the SQL function "advance" does not store.
func (s *session) queueSeek(statements *pgx.Batch, seek topology.Seek) {
	s.queue(statements,
		`UPDATE {meta}.checkpoints SET replay_first = $6, skips_waiting = $7 WHERE`+inPartition,
		seek.First, seek.SkipsWaiting)
}

// queueDropped queues the statements that record events as dropped.
func (s *session) queueDropped(statements *pgx.Batch, letters []runner.DeadLetter) {
	for _, letter := range letters {
		s.queue(statements, `INSERT INTO {meta}.dropped (`+eventColumns+`, stream, reason, attempts, passed)
			VALUES ($1, $2, $3, $4, $5, $6, $7, $8, 1, true) ON CONFLICT DO NOTHING`,
			letter.Offset, string(letter.Stream), letter.Reason)
	}
}

// IsDropped reports whether an operator has dropped the event at an offset.
func (q Queue) IsDropped(ctx context.Context, offset int64) (isDropped bool, err error) {
	const read = `SELECT EXISTS (SELECT FROM {meta}.dropped WHERE` + inPartition + `AND "offset" = $6)`
	err = q.session.sink.store.pool.QueryRow(ctx, read, append(q.session.key(), offset)...).Scan(&isDropped)
	return isDropped, q.session.sink.wrapError(ctx, "look for a dropped event", err)
}

// RemoveDrop records that the dropped event at an offset has been handled after all.
func (q Queue) RemoveDrop(ctx context.Context, offset int64) error {
	return q.change(ctx, "remove the drop of an event", func(statements *pgx.Batch) {
		q.session.queue(statements, `DELETE FROM {meta}.dropped WHERE`+inPartition+`AND "offset" = $6`, offset)
	})
}
