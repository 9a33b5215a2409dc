package processor

import (
	"errors"
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/wire"
)

// shouldDeadLetter reports whether a command has failed for a reason other than a rejection by the aggregate: the
// command is unknown to this application, is not permitted, cannot be decided, or is for a deleted stream.
func shouldDeadLetter(o *wire.Outcome) bool {
	if o.Kind == event.Rejected {
		return slices.Contains([]string{
			wire.CodeInternal, wire.CodeStreamUndecodable,
			wire.CodeEventTooLarge, wire.CodeRejectedByOperator,
			wire.CodeOutsideBoundary, wire.CodeTransactionTooLarge,
			wire.CodeStreamDeleted,
		}, o.Code)
	}

	return o.Kind != event.Accepted
}

// deadLetter writes a reactor's failed command to the dead-letter queue, in the same transaction as its outcome.
// Otherwise the command would never be sent again. When a retry of the command no longer fails, deadLetter removes the
// dead letter.
//
// The record only points to the event, from which the reactor derives the command again. So an attacker who forges a
// cause cannot get an arbitrary command signed, but could get a real command repeated. A cause without a valid
// signature cannot be ignored either, because its key may just have been revoked. It makes an unverified dead letter,
// which only an operator can retry.
func (s *step) deadLetter(part *partition, cmd *wire.Command, outcome *wire.Outcome) {
	signer := &s.scratch.sender
	outcome.Unverified = cmd.Cause.Reactor != "" && !signer.reactor
	// No reactor signs with a service key, or sends a copy of a record.
	isForged := signer.serviceKey || errors.Is(signer.verifyErr, errCopiedRecord)
	if cmd.Cause.Reactor == "" || isForged {
		return
	}

	letter := record.DeadLetter{
		Cause:      cmd.Cause,
		CommandID:  cmd.ID,
		Aggregate:  part.typ.Name,
		Partition:  part.number,
		Stream:     cmd.Address().Key(),
		Unverified: outcome.Unverified,
	}
	if !shouldDeadLetter(outcome) {
		mayHaveDeadLetter := cmd.Cause.Failures > 0 || cmd.Replay != 0
		if mayHaveDeadLetter && !letter.Unverified {
			s.emit(letter.Tombstone(part.topics.DeadLetters))
		}

		return
	}

	letter.Cause.Failures++
	letter.Command = outcome.Command
	letter.Offset = outcome.CommandOffset
	letter.DeadLetteredAt = outcome.RecordedTime
	letter.Reason = truncateText(outcome.Code + ": " + outcome.Explanation())
	letter.Replay = cmd.Replay
	switch {
	case letter.Unverified:
		letter.Reason = "no valid signature of a reactor, so it may be forged; " + letter.Reason
		letter.Replay = wire.Replayed.Release(wire.HoldMissing)
	case outcome.Code == wire.CodeHeld:
		letter.Hold = outcome.Hold
	default:
		letter.Automatic = outcome.Code != wire.CodeRejectedByOperator && outcome.Code != wire.CodeStreamDeleted

		// This failure must not hold the retries of a released command.
		if s.scratch.released != 0 && outcome.Hold == wire.HoldFailed {
			letter.Replay = letter.Replay.Release(wire.HoldFailed)
		}
	}

	outcome.DeadLettered = true
	s.emit(letter.Record(part.topics.DeadLetters))
}
