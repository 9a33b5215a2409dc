package experiments

import (
	"time"

	"github.com/cqrsflow/cqrsflow/variants/experiments/internal/experiment"
)

// State is an experiment as GET /v1/experiments/{id} returns it. A client decodes the response into a State, and can
// then compute the variant of any unit with [Plan.Variant], without further requests.
type State struct {
	// Status is "defined", "running" or "stopped".
	Status    string    `json:"status"`
	Plan      Plan      `json:"plan"`
	DefinedAt time.Time `json:"definedAt"`
	// StartedAt is nil until the experiment is started.
	StartedAt *time.Time `json:"startedAt,omitempty"`
	// StoppedAt is nil until the experiment is stopped.
	StoppedAt  *time.Time `json:"stoppedAt,omitempty"`
	StopReason string     `json:"stopReason,omitempty"`
}

// Plan defines which variants an experiment compares, which units take part, and which metrics are measured. After the
// experiment has started, only Coverage can change.
type Plan struct {
	// Hypothesis describes the expected effect. It is only displayed.
	Hypothesis string `json:"hypothesis,omitempty"`
	// Aggregate is the aggregate type whose variants are compared.
	Aggregate string `json:"aggregate"`
	// Unit is the kind of unit that is assigned to a variant: "customer", "stream" or "user".
	Unit string `json:"unit"`
	// Control and Candidate are the names of the two variants.
	Control   string `json:"control"`
	Candidate string `json:"candidate"`
	// Coverage is the share of units that take part, in units per 10,000: 2,500 means 25%. If it is nil, all units take
	// part.
	Coverage *int `json:"coverage,omitempty"`
	// Primary is the metric in which the candidate must be better.
	Primary Metric `json:"primary"`
	// Guardrails are the metrics in which the candidate must not be worse.
	Guardrails []Metric `json:"guardrails,omitempty"`
	// EndsAt is the time at which the experiment stops by itself, and gets its verdict from a fixed-horizon test. If it
	// is nil, the experiment runs until it is stopped, and a sequential test decides.
	EndsAt *time.Time `json:"endsAt,omitempty"`
}

// Metric defines a value that is measured for each unit.
type Metric struct {
	Name string `json:"name"`
	// Kind is "mean" or "conversion". The measured values are first added up for each unit. A "mean" metric is the mean
	// of these sums. A "conversion" metric is the share of units whose sum is above zero.
	Kind string `json:"kind"`
	// LowerIsBetter is true if lower values are better.
	LowerIsBetter bool `json:"lower,omitempty"`
	// Event is the type of the events to measure. If it is empty, the metric uses the values that clients post to
	// /v1/experiments/{id}/outcomes. (These outcomes are measurements, not the outcomes of commands.)
	Event string `json:"event,omitempty"`
	// Field is the path of a numeric field of the event, such as "total.amount". If it is empty, events are counted.
	Field string `json:"field,omitempty"`
	// Cap limits outliers in a "mean" metric: a unit's sum counts as at most Cap, and as at least −Cap. Zero means no
	// cap.
	Cap float64 `json:"cap,omitempty"`
}

// Variant returns the variant of a unit in the experiment with the given ID. It is the same pure function that the
// servers use, and https://github.com/cqrsflow/cqrsflow/blob/main/docs/format/assignment.md defines it for other
// languages. Units are compared byte by byte.
//
// It returns "" and false if the unit is empty or the plan does not cover the unit. Variant does not check whether the
// experiment is running, or whether an experiment that was started earlier also covers the unit.
func (p *Plan) Variant(id, unit string) (variant string, covered bool) {
	plan := experiment.Plan{Control: p.Control, Candidate: p.Candidate, Coverage: p.Coverage}
	return plan.Variant(id, unit)
}
