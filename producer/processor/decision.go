package processor

import (
	"errors"
	"fmt"
	"runtime/debug"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/producer"
)

// attempt is a command with the variant that is to decide it.
type attempt struct {
	c       *event.Command
	body    any
	subject *loadedStream
	// transaction reports whether the command is one over several streams. It has nothing to do with Kafka's.
	transaction bool
	variant     aggregates.Variant
	// used is the assignment to record in the events. trial is the name of the variant, unless it is the default.
	used, trial string
}

// decision is what a command would append. Nothing of it is in the overlay yet, so a rejection leaves no trace. Its
// memory is reused.
type decision struct {
	// changes are the streams that get events. streams has the index of each event's stream among them.
	changes []change
	events  []event.Envelope
	streams []int
	// others are the streams that a transaction has commanded besides its subject. They are set after a rejection, too.
	others []event.StreamKey
	// bytes is the size of the events' bodies, refs that of their list in the outcome.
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

// bodySize is enough for most bodies. Larger ones get their own memory.
const bodySize = 256

// run calls the program's functions, and leaves the decision in scratch. The error is a rejection, also if they panic
// or fail. Any other error means that the store has failed.
func (s *step) run(p *partition, a *attempt) (err error) {
	defer func() {
		if reason := recover(); reason != nil {
			stack := debug.Stack()
			if inner, ok := reason.(trialPanic); ok {
				reason, stack = inner.reason, inner.stack
			}
			if s.panicked != nil {
				s.panicked(p, a.c, a.trial, reason, stack)
			}

			err = event.Reject(producer.CodeInternal, "the command could not be decided")
		}
	}()
	d := &s.scratch.decision
	d.reset()
	if a.transaction {
		err = s.decideTransaction(p, a)
	} else {
		err = s.decideSingleStream(p, a)
	}

	if err != nil {
		return err
	}

	for _, ch := range d.changes {
		if err := p.checkState(ch.after, a.c.ReturnState); err != nil {
			return s.reportBug(p, a, fmt.Errorf("the state after its events: %w", err),
				"the resulting state could not be encoded")
		}

		ch.after.RecordedTime = a.c.RecordedTime
		h := &ch.after.head
		h.Version = ch.after.Version
		h.RecordedTime = a.c.RecordedTime.UnixNano()
		h.EffectiveMax = max(h.EffectiveMax, a.c.Time.UnixNano())
	}

	return nil
}

// decideSingleStream decides a command of one stream.
func (s *step) decideSingleStream(p *partition, a *attempt) (err error) {
	var bodies []any
	if state := a.subject.State; a.trial == "" {
		bodies, err = a.variant.Decide(*a.c, a.body, state)
	} else {
		v := a.variant
		c := *a.c
		body := a.body // an abandoned trial keeps them
		bodies, err = s.trials.decide(a.c, v.Name, func() ([]any, error) { return v.Decide(c, body, state) })
	}

	switch {
	case err != nil:
		return s.toRejection(p, a, err)
	case len(bodies) == 0:
		return nil
	case len(bodies) > maxEvents:
		return event.Reject(producer.CodeEventTooLarge, "the command would append %d events; at most %d are allowed",
			len(bodies), maxEvents)
	}

	d := &s.scratch.decision
	stream := d.change(a.subject)
	for _, body := range bodies {
		if err := s.addEvent(p, a, stream, a.c.Stream, body); err != nil {
			return err
		}
	}

	d.changes[stream].after.State = a.subject.typ.Evolve(a.subject.State, bodies...)
	return nil
}

// addEvent encodes the next event of one of the decision's streams.
func (s *step) addEvent(p *partition, a *attempt, stream int, id event.StreamID, body any) (err error) {
	c, d := a.c, &s.scratch.decision
	l := d.changes[stream].after
	env := event.Envelope{
		Tenant:        c.Tenant,
		Boundary:      c.Boundary,
		Aggregate:     l.typ.Name,
		Stream:        id,
		Version:       l.Version + 1,
		Time:          c.Time,
		RecordedTime:  c.RecordedTime,
		CausationID:   c.ID,
		CorrelationID: c.CorrelationID,
		Reactions:     c.Reactions,
		Origin:        c.Origin,
		Awaited:       c.Awaited,
		TraceParent:   c.TraceParent,
		Principal:     c.Principal,
		Variant:       a.used,
	}
	env.Data, err = s.enc.Body(bodySize, func(buf []byte) (data []byte, err error) {
		env.Type, env.ContentType, data, err = l.typ.Codec.EncodeEvent(buf, body)
		return data, err
	})
	if err != nil {
		return s.reportBug(p, a, fmt.Errorf("encode an event: %w", err),
			"an event could not be recorded; the server's log has the reason")
	}

	d.bytes = d.bytes + len(env.Data)
	d.refs = d.refs + len(env.Type) + refSize
	if a.transaction {
		env.Transaction = event.Transaction{Type: c.Type, Aggregate: c.Aggregate, Stream: c.Stream}
		d.refs += len(env.Aggregate) + len(id)
	}

	switch most := p.limits.eventBytes; {
	case len(env.Data) > most:
		return event.Reject(producer.CodeEventTooLarge, "the event %s would have %d bytes; at most %d are allowed",
			env.Type, len(env.Data), most)
	case d.refs > most:
		return event.Reject(producer.CodeEventTooLarge,
			"the command would append too many events for its outcome to list them")
	case d.bytes > most && a.transaction:
		return event.Reject(producer.CodeTransactionTooLarge,
			"the events of the transaction would have more than %d bytes together", most)
	}

	l.Version = env.Version
	l.bytes = l.bytes + len(env.Data)
	d.events = append(d.events, env)
	d.streams = append(d.streams, stream)
	return nil
}

// toRejection returns an error of the program's functions as a rejection. If it is none, that is a bug.
func (s *step) toRejection(p *partition, a *attempt, err error) error {
	const failed = "the command could not be decided"
	r, rejected := errors.AsType[*event.Rejection](err)
	switch {
	case errors.Is(err, errStuck): // trials has already reported it
		return event.Reject(producer.CodeInternal, failed)
	case !rejected:
		return s.reportBug(p, a, fmt.Errorf("the error of Decide is not a rejection: %w", err), failed)
	case r.Code == producer.CodeOutsideBoundary && s.failed != nil:
		s.failed(p, a.c, a.trial, err)
	}

	return err
}

// reportBug reports a fault of the program, and returns the rejection for the caller, who learns no more than message.
func (s *step) reportBug(p *partition, a *attempt, err error, message string) error {
	if s.failed != nil {
		s.failed(p, a.c, a.trial, err)
	}

	return &event.Rejection{Code: producer.CodeInternal, Message: message}
}
