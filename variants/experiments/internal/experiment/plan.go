package experiment

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
)

// The kinds of units. A unit is the entity that an experiment assigns to a variant.
const (
	// Customer is the owner in the command's body or, if the body has no owner, the customer that the caller specifies.
	Customer = "customer"
	// Stream is the aggregate's instance, such as one order.
	Stream = "stream"
	// User is the user who sends the command.
	User = "user"
)

// The kinds of metrics.
const (
	// Mean is the mean of the units' sums, such as the revenue per customer. Units that did nothing count as zero.
	Mean = "mean"
	// Conversion is the share of units whose sum is above zero, such as the customers who paid.
	Conversion = "conversion"
)

// The statuses of an experiment.
const (
	Defined = "defined"
	Running = "running"
	Stopped = "stopped"
)

// Plan defines an experiment. It is fixed before the first unit takes part. docs/reference/experiments.md explains each
// field.
type Plan struct {
	Hypothesis string `json:"hypothesis,omitempty"`
	Aggregate  string `json:"aggregate"`
	Unit       string `json:"unit"`
	Control    string `json:"control"`
	Candidate  string `json:"candidate"`
	// Coverage is the number of units out of Parts that take part. Nil means all units.
	Coverage *int `json:"coverage,omitempty"`
	// The candidate must be better in the Primary metric, and must not be worse in any of the Guardrails.
	Primary    Metric   `json:"primary"`
	Guardrails []Metric `json:"guardrails,omitempty"`
	// EndsAt is the planned end, or nil if the experiment runs until it is stopped.
	EndsAt *time.Time `json:"endsAt,omitempty"`
}

// Metric defines a value that is measured for each unit.
type Metric struct {
	Name string `json:"name"`
	Kind string `json:"kind"`
	// LowerIsBetter is true if lower values are better.
	LowerIsBetter bool `json:"lower,omitempty"`
	// Event is the type of the events to measure, or empty if clients post the values. Field is the numeric field of
	// these events. If Field is empty, the events are counted.
	Event string `json:"event,omitempty"`
	Field string `json:"field,omitempty"`
	// Cap is the most that one unit's sum counts, in both directions. Zero means no cap.
	Cap float64 `json:"cap,omitempty"`
}

// Metrics returns the primary metric, followed by the guardrails.
func (p *Plan) Metrics() []Metric { return append([]Metric{p.Primary}, p.Guardrails...) }

// State is the state of an experiment, as the aggregate's codec renders it.
type State struct {
	Status     string     `json:"status"`
	Plan       Plan       `json:"plan"`
	DefinedAt  time.Time  `json:"definedAt"`
	StartedAt  *time.Time `json:"startedAt,omitempty"`
	StoppedAt  *time.Time `json:"stoppedAt,omitempty"`
	StopReason string     `json:"stopReason,omitempty"`
}

// test returns the statistical test that applies to the experiment.
func (s *State) test() Test {
	if s.Plan.EndsAt == nil || s.StoppedAt == nil || s.StoppedAt.Before(*s.Plan.EndsAt) {
		return Sequential
	}

	return FixedHorizon
}

// ParseState parses a state that the aggregate's codec rendered. Errors wrap event.ErrUndecodable.
func ParseState(data []byte) (State, error) {
	var s State
	if err := json.Unmarshal(data, &s); err != nil {
		return State{}, fmt.Errorf("%w: state of an experiment: %w", event.ErrUndecodable, err)
	}

	return s, nil
}
