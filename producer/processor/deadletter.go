package processor

import (
	"errors"
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/producer"
)

// rejectedReaction is a command that has a cause, usually an event that a reactor handled, and that was not accepted.
// Its outcome is in the log, but usually no caller waits for it. So it is logged and counted once it is committed.
type rejectedReaction struct {
	aggregate, code string
	attrs           []any
}

// rejectedReactionOf returns the log attributes for a command. It returns false if the command was accepted, or if a
// caller waits for it.
func rejectedReactionOf(c *event.Command, o *event.Outcome) (rejectedReaction, bool) {
	if o.Kind == event.Accepted || c.CausationID == "" {
		return rejectedReaction{}, false
	}
	if o.Kind == event.Conflict && o.Code == producer.CodeNotDue { // expected whenever a list lags behind the log
		return rejectedReaction{}, false
	}

	return rejectedReaction{
		aggregate: o.Address().Log(),
		code:      o.Code,
		attrs: []any{
			"aggregate", o.Aggregate,
			"stream", string(o.Address().Key()),
			"command", c.Type,
			"commandId", o.CommandID,
			"causationId", c.CausationID,
			"outcome", o.Kind.String(),
			"code", o.Code,
			"message", o.Message,
			"parked", o.DeadLettered,
		},
	}, true
}

func (w *worker) reportRejectedReactions(all []rejectedReaction) {
	for i := range all {
		w.log.Warn("a command that an event or another command caused was not accepted", all[i].attrs...)
		if h := w.p.cfg.Hooks.ReactionRejected; h != nil {
			h(all[i].aggregate, all[i].code)
		}
	}
}

// shouldDeadLetter reports whether a command has failed for a reason other than a rejection by the aggregate: the
// command is unknown to this application, is not permitted, or cannot be decided.
func shouldDeadLetter(o *event.Outcome) bool {
	if o.Kind == event.Rejected {
		return slices.Contains([]string{
			producer.CodeInternal, producer.CodeStreamUndecodable,
			producer.CodeEventTooLarge, producer.CodeRejectedByOperator,
			producer.CodeOutsideBoundary, producer.CodeTransactionTooLarge,
		}, o.Code)
	}

	return o.Kind != event.Accepted
}

// deadLetter writes a reactor's failed command to the dead-letter queue, in the same transaction as its outcome.
// Otherwise the command would never be sent again. When a retry is decided, deadLetter removes the dead letter.
//
// The record only points to the event, from which the reactor derives the command again. So an attacker who forges a
// record cannot get an arbitrary command signed. The attacker could get a real command repeated after it has left the
// deduplication window. Therefore, only an operator can retry a command without a valid signature.
func (s *step) deadLetter(p *partition, cmd *event.Command, outcome *event.Outcome) {
	from := &s.scratch.sender
	if cmd.Cause.Reactor == "" || errors.Is(from.verifyErr, errCopiedRecord) {
		return
	}

	letter := record.DeadLetter{Cause: cmd.Cause, CommandID: cmd.ID, Aggregate: p.typ.Name, Partition: p.number}
	switch {
	case shouldDeadLetter(outcome):
		letter.Cause.Failures++
		letter.Stream = cmd.Address().Key()
		letter.Command = outcome.Command
		letter.Offset = outcome.CommandOffset
		letter.DeadLetteredAt = outcome.RecordedTime
		letter.Reason = truncateText(outcome.Code + ": " + outcome.Explanation())
		letter.Automatic = from.reactor && outcome.Code != producer.CodeRejectedByOperator
		if !from.reactor {
			letter.Reason = "no valid signature of a reactor, so it may be forged; " + letter.Reason
		}

		outcome.DeadLettered = true
		s.emit(letter.Record(p.topics.DeadLetters))
	case cmd.Cause.Failures > 0 && from.reactor:
		s.emit(letter.Tombstone(p.topics.DeadLetters))
	}
}
