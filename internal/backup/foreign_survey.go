package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/spill"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
)

// importSurvey counts the imported streams and events. For aggregate types with unique fields, it also computes the
// state of each stream, to find duplicate values.
type importSurvey struct {
	types   map[string]*aggregates.Type
	streams map[string]int64
	events  map[string]int64
	// unique sorts the events of the types with unique fields by stream, so that only one state is in memory at a time.
	unique externalSort
}

// newImportSurvey returns a survey, which must be closed.
func newImportSurvey(types map[string]*aggregates.Type) *importSurvey {
	return &importSurvey{
		types:   types,
		streams: map[string]int64{},
		events:  map[string]int64{},
		unique:  externalSort{compare: byStream},
	}
}

func (s *importSurvey) close() { discardRuns(s.unique.runs) }

func byStream(a, b *command) int {
	x, y := &a.events[0], &b.events[0]
	return cmp.Or(
		cmp.Compare(x.Tenant, y.Tenant), cmp.Compare(x.Aggregate, y.Aggregate), cmp.Compare(x.Stream, y.Stream))
}

// add adds the events of one command, in their restored form.
func (s *importSurvey) add(ctx context.Context, placed []event.Envelope) error {
	for _, envelope := range placed {
		s.events[envelope.Type]++
		if envelope.Version == 1 {
			s.streams[envelope.Aggregate]++
		}

		if len(s.types[envelope.Aggregate].Unique) > 0 {
			s.unique.add(&command{events: []event.Envelope{envelope}}, len(envelope.Data)+eventOverhead)
		}
	}

	return s.unique.flushIfFull(ctx)
}

// complete adds the results to a report.
func (s *importSurvey) complete(ctx context.Context, report *ImportReport) error {
	report.Streams = s.streams
	report.Events = s.events
	if err := s.unique.flush(ctx); err != nil {
		return err
	}

	var seen spill.Map[uniqueValue]
	defer seen.Close()
	repeated := map[uniqueValue]bool{}
	unchecked := 0
	err := s.eachStream(ctx, func(stream *foldedStream) {
		if stream.err != nil {
			unchecked++
			if unchecked <= maxProblems {
				report.Unchecked = append(report.Unchecked, stream.err.Error())
			}
		}

		for _, value := range stream.uniqueValues() {
			if seen.Has(value) {
				repeated[value] = true
			}

			seen.Set(value, spill.Value{})
		}
	})
	if err := cmp.Or(err, seen.Err()); err != nil {
		return err
	}

	if unchecked > maxProblems {
		report.Unchecked = append(report.Unchecked, fmt.Sprintf("%d more streams", unchecked-maxProblems))
	}

	report.Duplicates, err = s.duplicates(ctx, repeated)
	return err
}

// duplicates returns the streams that have the repeated values, in a deterministic order.
func (s *importSurvey) duplicates(ctx context.Context, repeated map[uniqueValue]bool) ([]Duplicate, error) {
	if len(repeated) == 0 {
		return nil, nil
	}

	holders := map[uniqueValue][]string{}
	err := s.eachStream(ctx, func(stream *foldedStream) {
		for _, value := range stream.uniqueValues() {
			if repeated[value] {
				holders[value] = append(holders[value], stream.address.String())
			}
		}
	})
	if err != nil {
		return nil, err
	}

	var all []Duplicate
	for value, streams := range holders {
		all = append(all, Duplicate{Field: value.claim.Field, Streams: streams})
	}

	slices.SortFunc(all, func(a, b Duplicate) int {
		return cmp.Or(slices.Compare(a.Streams, b.Streams), cmp.Compare(a.Field, b.Field))
	})
	return all, nil
}

// eachStream calls visit with the last state of each stream that has unique fields, in the order of byStream.
func (s *importSurvey) eachStream(ctx context.Context, visit func(*foldedStream)) error {
	var current *foldedStream
	err := merge(s.unique.runs, byStream, func(cmd *command) error {
		envelope := &cmd.events[0]
		if envelope.Version == 1 {
			if current != nil {
				visit(current)
			}

			typ := s.types[envelope.Aggregate]
			current = &foldedStream{typ: typ, address: typ.At(envelope.Tenant, envelope.Stream)}
		}

		if current.err == nil {
			envelope.Boundary = current.address.Boundary // The lines of a run have no boundary.
			if err := current.fold(envelope); err != nil {
				current.err = fmt.Errorf("%s, version %d: %w", current.address, envelope.Version, err)
			}
		}

		return ctx.Err()
	})
	if err == nil && current != nil {
		visit(current)
	}

	return err
}

// foldedStream is the state of a stream, or the reason why the state could not be computed.
type foldedStream struct {
	typ     *aggregates.Type
	address event.Address
	state   any
	err     error
}

// fold applies the next event to the state.
func (f *foldedStream) fold(envelope *event.Envelope) (err error) {
	defer func() { // the application's handlers may not expect another store's data
		if reason := recover(); reason != nil {
			err = fmt.Errorf("the handler of %s panicked: %s", envelope.Type, usercode.RedactPanic(reason))
		}
	}()

	if personal.IsEncrypted(envelope.Data) {
		return errors.New("its personal fields are encrypted")
	}

	if envelope.Version == 1 {
		f.state = f.typ.Initial()
	}

	f.state, err = f.typ.Replay(f.state, envelope)
	return err
}

// uniqueValue is a value that only one stream may have.
type uniqueValue struct {
	// recordKey is the scope of the constraint: the tenant, and the partition key if there is one.
	recordKey, aggregate string
	claim                aggregates.Claim
}

func (f *foldedStream) uniqueValues() (values []uniqueValue) {
	if f.err != nil {
		return nil
	}

	for claim := range f.typ.Claims(f.state) {
		values = append(values, uniqueValue{f.typ.RecordKey(f.address), f.address.Aggregate, claim})
	}

	return values
}
