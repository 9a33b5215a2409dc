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
	// verdictApply means that the record goes to the sink.
	verdictApply verdict = iota
	// verdictSkip means that the record only moves the checkpoint, because it is not wanted.
	verdictSkip
	// verdictForeign means that cqrsflow did not write the record.
	verdictForeign
	// verdictDeadLetter means that the record cannot be decoded, or that its stream has dead letters.
	verdictDeadLetter
	// verdictHalt means that the event's type is not registered, and the projection wants every event.
	verdictHalt
)

// reader turns the records of one partition into events or outcomes. It is not safe for concurrent use.
type reader struct {
	partition  Partition
	aggregate  *aggregates.Type
	raw        bool
	wants      map[string]bool            // nil wants everything
	filter     func(*event.Envelope) bool // nil wants everything
	registered map[string]bool
	names      record.Names
}

func newReader(c *Config, p Partition) *reader {
	aggregate := c.Aggregates[p.Aggregate]
	r := &reader{partition: p, aggregate: aggregate, raw: c.Raw, filter: c.Filter, registered: map[string]bool{}}
	for _, typ := range aggregate.Events {
		r.registered[typ] = true
	}

	if wants := c.Wants[p.Aggregate]; len(wants) > 0 {
		r.wants = map[string]bool{}
		for _, typ := range wants {
			r.wants[typ] = true
		}
	}

	return r
}

// parseEnvelope parses a record's headers into e, and returns whether the projection wants the event.
func (r *reader) parseEnvelope(rec *kgo.Record, e *event.Envelope) (verdict, error) {
	if err := record.ParseEvent(rec, r.partition.Aggregate, &r.names, e); err != nil {
		return verdictForeign, err
	}

	v := r.verdictForType(e.Type)
	switch {
	case v == verdictSkip, r.filter != nil && !r.filter(e):
		return verdictSkip, nil
	case v == verdictHalt:
		return verdictHalt, fmt.Errorf("%w: event %s of %s at offset %d has type %s, which is not registered; "+
			"this projection needs every event, so it waits for a release that registers the type",
			event.ErrUnknownType, e.ID(), r.partition.Aggregate, e.Offset, e.Type)
	}

	return verdictApply, nil
}

// peek returns the time by which a record is merged, and the verdict for its type alone. The time is zero if the record
// is not an event.
func (r *reader) peek(rec *kgo.Record) (time.Time, verdict) {
	typ, recorded, ok := record.PeekEvent(rec, &r.names)
	if !ok || r.partition.Source != Events {
		return time.Time{}, verdictSkip
	}

	return mergeTime(recorded, rec), r.verdictForType(typ)
}

// verdictForType returns the verdict for an event type.
func (r *reader) verdictForType(typ string) verdict {
	switch {
	case r.wants != nil && !r.wants[typ]:
		return verdictSkip
	case !r.raw && !r.registered[typ]:
		return verdictHalt
	}

	return verdictApply
}

// decodeBody decodes the event's body, unless the projection is raw.
func (r *reader) decodeBody(e *event.Recorded) error {
	if r.raw {
		return nil
	}

	body, err := r.aggregate.DecodeEvent(&e.Envelope)
	if err != nil {
		return err
	}

	e.Body = body
	return nil
}

// parseOutcome parses an outcome.
func (r *reader) parseOutcome(rec *kgo.Record) (event.Outcome, verdict, error) {
	o, err := record.ParseOutcome(rec, r.partition.Aggregate, &r.names)
	switch {
	case err == nil && len(o.Events) > 0 && !o.Replayed:
		return o, verdictSkip, nil // the outcome can be derived from its events
	case err == nil:
		return o, verdictApply, nil
	case errors.Is(err, event.ErrForeign):
		return o, verdictForeign, err
	}

	return o, verdictDeadLetter, err
}
