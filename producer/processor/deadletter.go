package processor

import (
	"errors"
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/producer"
)

// shouldDeadLetter reports whether a command has failed for a reason other than a rejection by the aggregate: the
// command is unknown to this application, is not permitted, cannot be decided, or is for a deleted stream.
func shouldDeadLetter(o *event.Outcome) bool {
	if o.Kind == event.Rejected {
		return slices.Contains([]string{
			producer.CodeInternal, producer.CodeStreamUndecodable,
			producer.CodeEventTooLarge, producer.CodeRejectedByOperator,
			producer.CodeOutsideBoundary, producer.CodeTransactionTooLarge,
			producer.CodeStreamDeleted,
		}, o.Code)
	}

	return o.Kind != event.Accepted
}

// deadLetter writes a reactor's failed command to the dead-letter queue, in the same transaction as its outcome.
// Otherwise the command would never be sent again. When a retry of the command no longer fails, deadLetter removes the
// dead letter.
//
// The record only points to the event, from which the reactor derives the command again. So an attacker who forges a
// record cannot get an arbitrary command signed. The attacker could get a real command repeated after it has left the
// deduplication window. Therefore, a command that has no valid signature is never retried automatically, but only by an
// operator.
func (s *step) deadLetter(part *partition, cmd *event.Command, outcome *event.Outcome) {
	signer := &s.scratch.sender
	if cmd.Cause.Reactor == "" || errors.Is(signer.verifyErr, errCopiedRecord) {
		return
	}

	letter := record.DeadLetter{Cause: cmd.Cause, CommandID: cmd.ID, Aggregate: part.typ.Name, Partition: part.number}
	switch {
	case shouldDeadLetter(outcome):
		letter.Cause.Failures++
		letter.Stream = cmd.Address().Key()
		letter.Command = outcome.Command
		letter.Offset = outcome.CommandOffset
		letter.DeadLetteredAt = outcome.RecordedTime
		letter.Reason = truncateText(outcome.Code + ": " + outcome.Explanation())
		isFinal := outcome.Code == producer.CodeRejectedByOperator || outcome.Code == producer.CodeStreamDeleted
		letter.Automatic = signer.reactor && !isFinal
		if !signer.reactor {
			letter.Reason = "no valid signature of a reactor, so it may be forged; " + letter.Reason
		}

		outcome.DeadLettered = true
		s.emit(letter.Record(part.topics.DeadLetters))
	case cmd.Cause.Failures > 0 && signer.reactor:
		s.emit(letter.Tombstone(part.topics.DeadLetters))
	}
}
