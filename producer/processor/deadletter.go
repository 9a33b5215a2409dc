package processor

import (
	"errors"
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/producer"
)

// rejectedReaction is a command with a cause, usually an event that a reactor handled, that was not accepted. Its
// outcome is in the log, but usually nobody waits for it. So it is logged and counted once it is committed.
type rejectedReaction struct {
	aggregate, code string
	attrs           []any
}

// rejectedReactionOf returns what to log about a command. It returns false if the command was accepted, or if a caller
// waits for it.
func rejectedReactionOf(c *event.Command, o *event.Outcome) (rejectedReaction, bool) {
	if o.Kind == event.Accepted || c.CausationID == "" {
		return rejectedReaction{}, false
	}
	if o.Kind == event.Conflict && o.Code == producer.CodeNotDue { // expected whenever a list lags behind the log
		return rejectedReaction{}, false
	}

	return rejectedReaction{
		o.Address().Log(),
		o.Code,
		[]any{
			"aggregate", o.Aggregate, "stream", string(o.Address().Key()), "command", c.Type, "commandId",
			o.CommandID,
			"causationId", c.CausationID, "outcome", o.Kind.String(), "code", o.Code, "message", o.Message, "parked",
			o.DeadLettered,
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

// shouldDeadLetter reports whether a command has failed for another reason than the aggregate's own rejection: this
// program does not know it, does not permit it, or cannot decide it.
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

// deadLetter writes a reactor's command that has failed to the dead-letter queue, the parked topic, in the same
// transaction as its outcome. Nobody else would ever send it again. When a retry is decided, park removes it.
//
// The record only points to the event, from which the reactor derives the command again. So whoever forges one cannot
// have a command of their own signed. They could have a real one repeated after the window has forgotten it, so without
// a valid signature, only an operator can retry it.
func (s *step) deadLetter(p *partition, c *event.Command, o *event.Outcome) {
	from := &s.scratch.sender
	if c.Cause.Reactor == "" || errors.Is(from.verifyErr, errCopiedRecord) {
		return
	}

	parked := record.DeadLetter{Cause: c.Cause, CommandID: c.ID, Aggregate: p.typ.Name, Partition: p.number}
	switch {
	case shouldDeadLetter(o):
		parked.Cause.Failures++
		parked.Stream = c.Address().Key()
		parked.Command = o.Command
		parked.Offset = o.CommandOffset
		parked.DeadLetteredAt = o.RecordedTime
		parked.Reason = truncateText(o.Code + ": " + o.Explanation())
		parked.Automatic = from.reactor && o.Code != producer.CodeRejectedByOperator
		if !from.reactor {
			parked.Reason = "no valid signature of a reactor, so it may be forged; " + parked.Reason
		}

		o.DeadLettered = true
		s.emit(parked.Record(p.topics.DeadLetters))
	case c.Cause.Failures > 0 && from.reactor:
		s.emit(parked.Tombstone(p.topics.DeadLetters))
	}
}
