package processor

import (
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/wire"
	"github.com/cqrsflow/cqrsflow/topology"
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
//
// A copy of a reactor's record has a valid signature, too, but must not add a dead letter. An error means that the
// store has failed.
func (s *step) deadLetter(part *partition, rec *kgo.Record, cmd *wire.Command, outcome *wire.Outcome) error {
	if cmd.Cause.Reactor == "" {
		return nil
	}

	signer := &s.scratch.sender
	outcome.Unverified = !signer.reactor
	// No reactor signs with a service key, uses a signature twice, or writes to the wrong partition.
	isCopy := signer.wasRepetition || errors.Is(signer.verifyErr, errCopiedRecord)
	isMisplaced := topology.PartitionOf(part.typ.RecordKey(cmd.Address()), part.count) != part.number
	if signer.serviceKey || isCopy || isMisplaced {
		return nil
	}

	// A rejection does not settle a dead letter that an operator has released, because the operator expects its effect.
	isRejection := outcome.Kind == event.Rejected && !shouldDeadLetter(outcome)
	isHeldAgain := s.scratch.released != 0 && cmd.Cause.Failures > 0 && isRejection
	isDone := !shouldDeadLetter(outcome) && !isHeldAgain
	if !isDone {
		var err error
		if isDone, err = s.wasAccepted(part, rec, cmd); err != nil {
			return err
		}
	}

	letter := record.DeadLetter{
		Cause:      cmd.Cause,
		CommandID:  cmd.ID,
		Aggregate:  part.typ.Name,
		Partition:  part.number,
		Stream:     cmd.Address().Key(),
		Unverified: outcome.Unverified,
	}
	if isDone {
		if mayHaveDeadLetter(cmd) && !letter.Unverified {
			s.emit(record.WithCommand(letter.Tombstone(part.topics.DeadLetters), cmd.ID, rec.Offset))
		}

		return nil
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
	case isHeldAgain:
		letter.Replay = wire.Replayed // The consent is used up.
		letter.Hold = s.scratch.released
		if letter.Hold == wire.HoldMissing {
			letter.Hold = wire.HoldFailed
		}

		letter.Reason = "held: " + letter.Hold.String() + ": the command was released, but was rejected (" +
			letter.Reason + "); `dead-letters apply` sends it again, and `dead-letters drop` discards it"
	default:
		letter.Automatic = outcome.Code != wire.CodeRejectedByOperator && outcome.Code != wire.CodeStreamDeleted

		// This failure must not hold the retries of a released command.
		if s.scratch.released != 0 && outcome.Hold == wire.HoldFailed {
			letter.Replay = letter.Replay.Release(wire.HoldFailed)
		}
	}

	outcome.DeadLettered = true
	s.emit(record.WithCommand(letter.Record(part.topics.DeadLetters), cmd.ID, rec.Offset))
	return nil
}

// mayHaveDeadLetter reports whether a command is a reactor's retry or replay.
func mayHaveDeadLetter(cmd *wire.Command) bool {
	return cmd.Cause.Reactor != "" && (cmd.Cause.Failures > 0 || cmd.Replay != 0)
}

// reactorPrincipal is the sender of the commands of all reactors.
var reactorPrincipal = principal.Principal{Kind: principal.Service, ID: wire.ReactorService}.String()

// wasAccepted reports whether a failed record contains a reactor's command that has been accepted before. A copy can
// fail before it is recognized as a repetition: its signature may have expired, or an unsigned header may be malformed.
func (s *step) wasAccepted(part *partition, rec *kgo.Record, cmd *wire.Command) (bool, error) {
	// The body may not have been decoded. A reactor encodes it in the same way as the digest does.
	digest := s.scratch.digestOf(cmd, nil, rec.Value)
	key := commandKeyOf(cmd.Address().Key(), reactorPrincipal, cmd.ID)
	correction, err := part.lookup(correctionKey(key))
	if err != nil || (correction != nil && correction.Digest == digest) {
		return err == nil, err
	}

	accepted, err := part.lookup(key)
	switch {
	case accepted == nil:
		return false, err
	case !accepted.HasDigest:
		return cmd.Replay == 0, nil
	default:
		return accepted.Digest == digest, nil
	}
}
