package runner

import (
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
)

// verdict determines what a batch does with a record.
type verdict int

const (
	// apply: the record goes to the sink.
	apply verdict = iota
	// pass: the record only moves the checkpoint, because it is not wanted.
	pass
	// foreign: cqrsflow did not write the record.
	foreign
	// poison: the record cannot be decoded, so its stream is parked.
	poison
	// halt: the event's type is not registered, and the projection wants every event.
	halt
)

// reader turns the records of one partition into events or outcomes. It is not safe for concurrent use.
type reader struct {
	p     Partition
	typ   *aggregates.Type
	raw   bool
	wants map[string]bool            // nil wants everything
	only  func(*event.Envelope) bool // nil wants everything
	known map[string]bool
	names record.Names
}

func newReader(c *Config, p Partition) *reader {
	t := c.Aggregates[p.Aggregate]
	r := &reader{p: p, typ: t, raw: c.Raw, only: c.Filter, known: map[string]bool{}}
	for _, typ := range t.Events {
		r.known[typ] = true
	}

	if wants := c.Wants[p.Aggregate]; len(wants) > 0 {
		r.wants = map[string]bool{}
		for _, typ := range wants {
			r.wants[typ] = true
		}
	}

	return r
}

// envelope parses a record's headers into e, and returns whether the projection wants the event.
func (r *reader) envelope(rec *kgo.Record, e *event.Envelope) (verdict, error) {
	if err := record.ParseEvent(rec, r.p.Aggregate, &r.names, e); err != nil {
		return foreign, err
	}

	switch v := r.judge(e.Type); {
	case v == pass, r.only != nil && !r.only(e):
		return pass, nil
	case v == halt:
		return halt, fmt.Errorf("%w: event %s of %s at offset %d has type %s, which is not registered; "+
			"this projection needs every event, so it waits for a program that has the type",
			event.ErrUnknownType, e.ID(), r.p.Aggregate, e.Offset, e.Type)
	}

	return apply, nil
}

// place returns the time by which a record is merged, which is zero for anything but an event, and the verdict that its
// type alone gives.
func (r *reader) place(rec *kgo.Record) (time.Time, verdict) {
	typ, recorded, ok := record.PeekEvent(rec, &r.names)
	if !ok || r.p.Source != Events {
		return time.Time{}, pass
	}

	return orderOf(recorded, rec), r.judge(typ)
}

// judge returns the verdict for an event type.
func (r *reader) judge(typ string) verdict {
	switch {
	case r.wants != nil && !r.wants[typ]:
		return pass
	case !r.raw && !r.known[typ]:
		return halt
	}

	return apply
}

// body decodes the event's body, unless the projection is raw.
func (r *reader) body(e *event.Recorded) error {
	if r.raw {
		return nil
	}

	body, err := r.typ.DecodeEvent(&e.Envelope)
	if err != nil {
		return err
	}

	e.Body = body
	return nil
}

// outcome parses an outcome.
func (r *reader) outcome(rec *kgo.Record) (event.Outcome, verdict, error) {
	o, err := record.ParseOutcome(rec, r.p.Aggregate, &r.names)
	switch {
	case err == nil && len(o.Events) > 0 && !o.Replayed:
		return o, pass, nil // its events tell the same
	case err == nil:
		return o, apply, nil
	case errors.Is(err, event.ErrForeign):
		return o, foreign, err
	}

	return o, poison, err
}
