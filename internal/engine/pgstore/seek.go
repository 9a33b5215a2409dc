package pgstore

import (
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

	for _, table := range []string{"dead_letters", "waiting", "holds"} {
		s.queue(statements, `DELETE FROM {meta}.`+table+` WHERE`+inPartition+`AND ("offset" < $6 OR "offset" >= $7)`,
			*batch.FirstValid, batch.To.Next)
	}

	// An event stays dropped in a replay. But after a loss, other events can have its offset. Rejections stay, because
	// their events may have survived, and the commands of a new event have other IDs.
	if batch.To.TopicID != batch.From.TopicID {
		s.queue(statements, `DELETE FROM {meta}.dropped WHERE`+inPartition+`AND "offset" >= $6`, batch.To.Next)
	}

	// In a replay, the processor holds a command that was rejected, so that an operator can apply it.
	if isSeek {
		s.queue(statements, `DELETE FROM {meta}.rejections WHERE`+inPartition+`AND "offset" >= $6 AND "offset" < $7`,
			batch.To.Next, batch.To.Seek.From)
	}

	s.queue(statements, promoteStreams, nil)
	Queue{session: s}.queueReview(statements, nil)
}

// queueSeek queues the statement that stores the fields of a seek that the SQL function "advance" does not store.
func (s *session) queueSeek(statements *pgx.Batch, seek topology.Seek) {
	s.queue(statements,
		`UPDATE {meta}.checkpoints SET replay_first = $6, sends_missing = $7, skips_waiting = $8 WHERE`+inPartition,
		seek.First, seek.SendsMissing, seek.SkipsWaiting)
}

// queueDropped queues the statements that record events as dropped.
func (s *session) queueDropped(statements *pgx.Batch, letters []runner.DeadLetter) {
	for _, letter := range letters {
		s.queue(statements, `INSERT INTO {meta}.dropped (`+eventColumns+`, stream, reason, attempts, passed)
			VALUES ($1, $2, $3, $4, $5, $6, $7, $8, 1, true) ON CONFLICT DO NOTHING`,
			letter.Offset, string(letter.Stream), letter.Reason)
	}
}
