package jobs

import (
	"github.com/cqrsflow/cqrsflow/internal/base/timetext"
)

// MaxRedo is the largest number of events in a RedoPlan.
const MaxRedo = 100_000

// RedoSelection selects past events of a subscriber or a reactor. It needs Streams, Tenant or From.
type RedoSelection struct {
	Consumer string        `json:"consumer"`
	Streams  []string      `json:"streams,omitempty" doc:"Each is [TENANT/]AGGREGATE/ID."`
	Tenant   string        `json:"tenant,omitempty"`
	Types    []string      `json:"types,omitempty" doc:"Types of events, such as order.v1.Placed."`
	From     timetext.Time `json:"from,omitzero" format:"date-time" doc:"The earliest recorded time or day."`
	Before   timetext.Time `json:"before,omitzero" format:"date-time" doc:"Only events before this time or day."`
	Rejected bool          `json:"rejected,omitempty" doc:"Also selects the events whose commands were rejected."`
	// IsVisible is Filter.IsVisible.
	IsVisible func(Subject) bool `json:"-"`
}

// RedoPlan lists the events that a redo would repeat. They have a revision that is new for each plan, so that a plan
// applies only once.
type RedoPlan struct {
	Consumer string         `json:"consumer"`
	Events   []Target       `json:"events" doc:"The events of a stream are adjacent, and in order." nullable:"false"`
	Skipped  []SkippedEvent `json:"skipped" doc:"The selected events that are not repeated." nullable:"false"`
	Rejected bool           `json:"rejected,omitempty" doc:"As in the selection."`
	Notes    []string       `json:"notes,omitempty" doc:"Consequences, as sentences for the operator."`
}

// SkippedEvent is a selected event that a redo does not repeat.
type SkippedEvent struct {
	Subject
	Reason string `json:"reason"`
}

// RedoRequest confirms a RedoPlan, or a part of it.
type RedoRequest struct {
	Consumer string   `json:"consumer"`
	Events   []Target `json:"events" doc:"At most 1,000 events of the plan, in its order." nullable:"false"`
	Rejected bool     `json:"rejected,omitempty" doc:"As in the plan."`
	Reason   string   `json:"reason,omitempty" doc:"It is kept forever, so omit personal data."`
	// IsVisible is Filter.IsVisible.
	IsVisible func(Subject) bool `json:"-"`
}
