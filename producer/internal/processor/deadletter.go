package processor

import (
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/topology"
)

// isRejectedByHandler reports whether the application's own rules have rejected a command. The processor also rejects
// commands that it cannot decide, or that are for a deleted stream.
func isRejectedByHandler(o *wire.Outcome) bool {
	return o.Kind == event.Rejected && !slices.Contains([]string{
		wire.CodeInternal, wire.CodeStreamUndecodable,
		wire.CodeEventTooLarge, wire.CodeRejectedByOperator,
		wire.CodeOutsideBoundary, wire.CodeTransactionTooLarge,
		wire.CodeStreamDeleted,
	}, o.Code)
}

// deadLetter writes a reactor's refused command to the dead-letter queue, in the same transaction as its outcome.
// Otherwise the command would never be sent again. When a retry of the command is accepted, deadLetter removes the
// dead letter.
//
// The record only points to the event, from which the reactor derives the command again. So an attacker who forges a
// cause cannot get an arbitrary command signed, but could get a real command repeated. A cause without a valid
// signature cannot be ignored either, because its key may just have been revoked. It makes an unverified dead letter,
// which only an operator can retry.
//
// A copy of a reactor's record has a valid signature, too, but must not add a dead letter. An error means that the
// store has failed.
func (h *commandHandler) deadLetter(part *partition, rec *kgo.Record, cmd *wire.Command, outcome *wire.Outcome) error {
	if cmd.Cause.Reactor == "" {
		return nil
	}

	signer := &h.scratch.sender
	outcome.Unverified = !signer.reactor
	// No reactor acts as another service, uses a signature twice, or writes to the wrong partition.
	isCopy := signer.wasRepetition || errors.Is(signer.verifyErr, errCopiedRecord)
	isMisplaced := topology.PartitionOf(part.typ.RecordKey(cmd.Address()), part.count) != part.number
	if signer.isExternal || isCopy || isMisplaced {
		return nil
	}

	// A command that has reached its handler had a valid signature. If that is not the reactors', the cause is forged.
	isRejected := isRejectedByHandler(outcome)
	isDone := outcome.Kind == event.Accepted || (isRejected && outcome.Unverified)
	if !isDone {
		// If a command with this ID has been accepted, a retry could change nothing. This command differs from it, or
		// has failed before it was recognized as a repetition, for example because its signature has expired.
		accepted, err := part.findAccepted(commandKeyOf(cmd.Address().Key(), h.reactorPrincipal(), cmd.ID), cmd.ID)
		if err != nil {
			return err
		}

		isDone = accepted != nil && (accepted.HasEvents() || !cmd.ReadAgain)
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
			h.emit(record.WithCommand(letter.Tombstone(part.topics.DeadLetters), cmd.ID, rec.Offset))
		}

		return nil
	}

	letter.Cause.Failures++
	letter.Command = outcome.Command
	letter.Offset = outcome.CommandOffset
	letter.DeadLetteredAt = outcome.RecordedTime
	if isRejected {
		letter.SetRejection(truncateText(outcome.Code))
	} else {
		describeFailure(&letter, cmd, outcome)
		outcome.DeadLettered = true
	}

	h.emit(record.WithCommand(letter.Record(part.topics.DeadLetters), cmd.ID, rec.Offset))
	return nil
}

// describeFailure completes the dead letter of a command that was refused, but not by its handler.
func describeFailure(letter *record.DeadLetter, cmd *wire.Command, outcome *wire.Outcome) {
	letter.Reason = truncateText(outcome.Code + ": " + outcome.Explanation())
	letter.ReleaseMismatch = outcome.IsReleaseMismatch()
	letter.ReadAgain = cmd.ReadAgain || letter.Unverified // A forged cause can name any old event.
	if letter.Unverified {
		letter.Reason = "no valid signature of a reactor, so it may be forged; " + letter.Reason
	} else {
		letter.Automatic = outcome.Code != wire.CodeRejectedByOperator && outcome.Code != wire.CodeStreamDeleted
	}
}

// mayHaveDeadLetter reports whether a command is a reactor's retry or replay.
func mayHaveDeadLetter(cmd *wire.Command) bool {
	return cmd.Cause.Reactor != "" && (cmd.Cause.Failures > 0 || cmd.ReadAgain)
}

// reactorPrincipal returns the sender of the commands of all reactors. Without keys, they are anonymous.
func (h *commandHandler) reactorPrincipal() string {
	if h.auth.keys == nil {
		return ""
	}

	return principal.Principal{Kind: principal.Service, ID: wire.ReactorService}.String()
}
