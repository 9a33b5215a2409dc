package processor

import (
	"errors"
	"fmt"
	"runtime/debug"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/producer"
)

// attempt is a command together with the variant that decides it.
type attempt struct {
	cmd     *event.Command
	body    any
	subject *loadedStream
	// transaction reports whether the command spans several streams. This is unrelated to Kafka transactions.
	transaction bool
	variant     aggregates.Variant
	// used is the variant assignment to record in the events. trial is the name of the variant, or empty for the
	// default.
	used, trial string
}

// decision holds the events that a command would append. They are not in the overlay yet, so a rejection changes
// nothing. The memory of a decision is reused.
type decision struct {
	// changes are the streams that get events. streams[i] is the index in changes of the stream of events[i].
	changes []change
	events  []event.Envelope
	streams []int
	// others are the streams, besides the subject, to which a transaction has sent a step. They are also set after a
	// rejection.
	others []event.StreamKey
	// bytes is the total size of the event bodies. refs is the size of the event list in the outcome.
	bytes, refs int
}

// change is a stream before and after a decision.
type change struct{ before, after *loadedStream }

func (d *decision) reset() {
	clear(d.changes)
	*d = decision{changes: d.changes[:0], events: d.events[:0], streams: d.streams[:0], others: d.others[:0]}
}

// change adds a stream that gets events, and returns its index.
func (d *decision) change(l *loadedStream) int {
	d.changes = append(d.changes, change{l, new(*l)})
	return len(d.changes) - 1
}

// The limits of a command's events. The outcome lists them all, and must not be too large for Kafka.
const (
	maxEvents = 10_000
	// refSize is the approximate size of an event's reference in an outcome, without its names.
	refSize = 16
)

// bodySize is the buffer size that is reserved for an event's body. A larger body gets a separate allocation.
const bodySize = 256

// run calls the application's functions, and leaves the decision in scratch. It returns a rejection if they reject the
// command, panic or fail. Any other error means that the store has failed.
func (s *step) run(part *partition, att *attempt) (err error) {
	defer func() {
		if reason := recover(); reason != nil {
			stack := debug.Stack()
			if inner, ok := reason.(trialPanic); ok {
				reason = inner.reason
				stack = inner.stack
			}

			if s.reportPanic != nil {
				s.reportPanic(part, att.cmd, att.trial, reason, stack)
			}

			err = event.Reject(producer.CodeInternal, "the command could not be decided")
		}
	}()
	result := &s.scratch.decision
	result.reset()
	if att.transaction {
		err = s.decideTransaction(part, att)
	} else {
		err = s.decideSingleStream(part, att)
	}

	if err != nil {
		return err
	}

	for _, ch := range result.changes {
		if err := part.checkState(ch.after, att.cmd.ReturnState); err != nil {
			return s.reportBug(part, att, fmt.Errorf("the state after its events: %w", err),
				"the resulting state could not be encoded")
		}

		ch.after.RecordedTime = att.cmd.RecordedTime
		head := &ch.after.head
		head.Version = ch.after.Version
		head.RecordedTime = att.cmd.RecordedTime.UnixNano()
		head.EffectiveMax = max(head.EffectiveMax, att.cmd.Time.UnixNano())
	}

	return nil
}

// decideSingleStream decides a command of one stream.
func (s *step) decideSingleStream(part *partition, att *attempt) (err error) {
	var bodies []any
	state := att.subject.State
	if att.trial == "" {
		bodies, err = att.variant.Decide(*att.cmd, att.body, state)
	} else {
		variant := att.variant
		// Copy the arguments: a trial that times out keeps running, while the attempt is reused.
		c := *att.cmd
		body := att.body
		bodies, err = s.trials.decide(att.cmd, variant.Name, func() ([]any, error) {
			return variant.Decide(c, body, state)
		})
	}

	switch {
	case err != nil:
		return s.toRejection(part, att, err)
	case len(bodies) == 0:
		return nil
	case len(bodies) > maxEvents:
		return event.Reject(producer.CodeEventTooLarge, "the command would append %d events; at most %d are allowed",
			len(bodies), maxEvents)
	}

	result := &s.scratch.decision
	stream := result.change(att.subject)
	for _, body := range bodies {
		if err := s.addEvent(part, att, stream, att.cmd.Stream, body); err != nil {
			return err
		}
	}

	result.changes[stream].after.State = att.subject.typ.Evolve(att.subject.State, bodies...)
	return nil
}

// addEvent encodes the next event of one of the decision's streams.
func (s *step) addEvent(part *partition, att *attempt, stream int, id event.StreamID, body any) (err error) {
	cmd := att.cmd
	result := &s.scratch.decision
	target := result.changes[stream].after
	env := event.Envelope{
		Tenant:        cmd.Tenant,
		Boundary:      cmd.Boundary,
		Aggregate:     target.typ.Name,
		Stream:        id,
		Version:       target.Version + 1,
		Time:          cmd.Time,
		RecordedTime:  cmd.RecordedTime,
		CausationID:   cmd.ID,
		CorrelationID: cmd.CorrelationID,
		Reactions:     cmd.Reactions,
		Origin:        cmd.Origin,
		Awaited:       cmd.Awaited,
		TraceParent:   cmd.TraceParent,
		Principal:     cmd.Principal,
		Variant:       att.used,
	}
	env.Data, err = s.enc.Body(bodySize, func(buf []byte) (data []byte, err error) {
		env.Type, env.ContentType, data, err = target.typ.Codec.EncodeEvent(buf, body)
		return data, err
	})
	if err != nil {
		return s.reportBug(part, att, fmt.Errorf("encode an event: %w", err),
			"an event could not be recorded; the server's log has the reason")
	}

	result.bytes += len(env.Data)
	result.refs += len(env.Type) + refSize
	if att.transaction {
		env.Transaction = event.Transaction{Type: cmd.Type, Aggregate: cmd.Aggregate, Stream: cmd.Stream}
		result.refs += len(env.Aggregate) + len(id)
	}

	limit := part.limits.eventBytes
	switch {
	case len(env.Data) > limit:
		return event.Reject(producer.CodeEventTooLarge, "the event %s would have %d bytes; at most %d are allowed",
			env.Type, len(env.Data), limit)
	case result.refs > limit:
		return event.Reject(producer.CodeEventTooLarge,
			"the command would append too many events for its outcome to list them")
	case result.bytes > limit && att.transaction:
		return event.Reject(producer.CodeTransactionTooLarge,
			"the events of the transaction would have more than %d bytes together", limit)
	}

	target.Version = env.Version
	target.bytes += len(env.Data)
	result.events = append(result.events, env)
	result.streams = append(result.streams, stream)
	return nil
}

// toRejection converts an error of the application's functions to a rejection. An error that is not already a rejection
// is a bug in the application.
func (s *step) toRejection(part *partition, att *attempt, err error) error {
	const failed = "the command could not be decided"
	rejection, rejected := errors.AsType[*event.Rejection](err)
	switch {
	case errors.Is(err, errStuck): // trials has already reported it
		return event.Reject(producer.CodeInternal, failed)
	case !rejected:
		return s.reportBug(part, att, fmt.Errorf("the error of Decide is not a rejection: %w", err), failed)
	case rejection.Code == producer.CodeOutsideBoundary && s.reportFailure != nil:
		s.reportFailure(part, att.cmd, att.trial, err)
	}

	return err
}

// reportBug reports a bug in the application, and returns the rejection for the caller. The caller sees only message,
// not err.
func (s *step) reportBug(p *partition, a *attempt, err error, message string) error {
	if s.reportFailure != nil {
		s.reportFailure(p, a.cmd, a.trial, err)
	}

	return &event.Rejection{Code: producer.CodeInternal, Message: message}
}
