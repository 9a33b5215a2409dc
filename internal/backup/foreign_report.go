package backup

import (
	"fmt"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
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
	// Unchecked contains an error for each stream with unique fields whose state could not be computed. After 1,000
	// errors, a last entry has the number of the others.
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
