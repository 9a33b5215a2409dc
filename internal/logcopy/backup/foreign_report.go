package backup

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/schema/personal"
)

// ImportReport describes an import of another store's events, for a comparison with that store.
type ImportReport struct {
	// Files are all files of the input, in the order in which they were read.
	Files []ImportedFile `json:"files"`
	// Streams counts the imported streams by aggregate type, and Events the imported events by event type.
	Streams map[string]int64 `json:"streams"`
	Events  map[string]int64 `json:"events"`
	// OutcomeLines counts the lines of the type cqrsflow.v1.Outcome, which are not events and are not imported.
	OutcomeLines int64 `json:"outcomeLines"`
	// Reordered counts the events that sorting by time has moved before an earlier line of their file. It is 0 if the
	// input has source positions.
	Reordered int64 `json:"reordered"`
	// TruncatedTimes counts the events with a time that was more precise than a microsecond.
	TruncatedTimes int64       `json:"truncatedTimes"`
	Raised         RaisedTimes `json:"raisedTimes"`
	// Duplicates are the violations of unique constraints in the states after the last event.
	Duplicates []Duplicate `json:"duplicates,omitempty"`
	// Unchecked contains an error for each stream with unique fields whose state could not be computed.
	Unchecked []string `json:"unchecked,omitempty"`
}

// ImportedFile is a file of an import. Lines does not count blank lines.
type ImportedFile struct {
	Path  string `json:"path"`
	Lines int64  `json:"lines"`
}

// RaisedTimes describes the events whose recorded times were raised to keep their order.
type RaisedTimes struct {
	Events int64 `json:"events"`
	// LargestIncrease is the largest increase (nanoseconds in JSON). LargestIncreaseAt is the event with that increase,
	// as stream/version.
	LargestIncrease   time.Duration `json:"largestNanoseconds,omitempty"`
	LargestIncreaseAt string        `json:"largestAt,omitempty"`
}

func (r *RaisedTimes) add(e *event.Envelope, increase time.Duration) {
	if increase == 0 {
		return
	}

	r.Events++
	if increase > r.LargestIncrease {
		r.LargestIncrease = increase
		r.LargestIncreaseAt = fmt.Sprintf("%s/%d", e.Address(), e.Version)
	}
}

// Duplicate names the streams that have the same value in a unique field. It omits the value, which is often personal.
type Duplicate struct {
	Field   string   `json:"field"`
	Streams []string `json:"streams"`
}

// importSurvey counts the imported streams and events. For aggregate types with unique fields, it also computes the
// state of each stream, to find duplicate values.
type importSurvey struct {
	types   map[string]*aggregates.Type
	streams map[string]int64
	events  map[string]int64
	states  map[event.Address]any
	// failed contains the error of each stream whose state could not be computed.
	failed map[event.Address]string
}

func newImportSurvey(types map[string]*aggregates.Type) *importSurvey {
	return &importSurvey{
		types:   types,
		streams: map[string]int64{},
		events:  map[string]int64{},
		states:  map[event.Address]any{},
		failed:  map[event.Address]string{},
	}
}

// add counts and applies the events of one command, in their restored form.
func (s *importSurvey) add(placed []event.Envelope) {
	for i := range placed {
		envelope := &placed[i]
		s.events[envelope.Type]++
		if envelope.Version == 1 {
			s.streams[envelope.Aggregate]++
		}

		aggregate := s.types[envelope.Aggregate]
		stream := envelope.Address()
		if len(aggregate.Unique) == 0 || s.failed[stream] != "" {
			continue
		}

		if err := s.fold(aggregate, envelope); err != nil {
			s.failed[stream] = fmt.Sprintf("%s, version %d: %v", stream, envelope.Version, err)
			delete(s.states, stream)
		}
	}
}

// fold applies an event to the state of its stream.
func (s *importSurvey) fold(aggregate *aggregates.Type, envelope *event.Envelope) (err error) {
	defer func() { // the application's handlers may not expect another store's data
		if reason := recover(); reason != nil {
			err = fmt.Errorf("the handler of %s panicked: %v", envelope.Type, reason)
		}
	}()

	if personal.IsEncrypted(envelope.Data) {
		return errors.New("its personal fields are encrypted")
	}

	state, known := s.states[envelope.Address()]
	if !known {
		state = aggregate.Initial()
	}

	s.states[envelope.Address()], err = aggregate.Replay(state, envelope)
	return err
}

// complete adds the results to a report.
func (s *importSurvey) complete(report *ImportReport) {
	report.Streams = s.streams
	report.Events = s.events
	report.Unchecked = slices.Sorted(maps.Values(s.failed))
	report.Duplicates = s.duplicates()
}

// duplicates returns the unique values that occur in more than one stream, in a deterministic order.
func (s *importSurvey) duplicates() []Duplicate {
	type value struct {
		// recordKey is the scope of the constraint: the tenant, and the partition key if there is one.
		recordKey, aggregate string
		claim                aggregates.Claim
	}
	holders := map[value][]string{}
	for stream, state := range s.states {
		typ := s.types[stream.Aggregate]
		for claim := range typ.Claims(state) {
			v := value{typ.RecordKey(stream), stream.Aggregate, claim}
			holders[v] = append(holders[v], stream.String())
		}
	}

	var all []Duplicate
	for v, streams := range holders {
		if len(streams) > 1 {
			slices.Sort(streams)
			all = append(all, Duplicate{Field: v.claim.Field, Streams: streams})
		}
	}

	slices.SortFunc(all, func(a, b Duplicate) int {
		return cmp.Or(slices.Compare(a.Streams, b.Streams), cmp.Compare(a.Field, b.Field))
	})
	return all
}
