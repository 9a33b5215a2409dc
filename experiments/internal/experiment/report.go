package experiment

import (
	"fmt"
	"time"
)

// Verdict is the conclusion of a report.
type Verdict string

// The verdicts.
const (
	// Undecided: no metric shows a difference yet.
	Undecided Verdict = "undecided"
	// Better: the candidate is better in the primary metric, and worse in none.
	Better Verdict = "better"
	// Worse: the candidate is worse in some metric.
	Worse Verdict = "worse"
	// Blocked: the numbers cannot be trusted; the reasons explain why.
	Blocked Verdict = "blocked"
)

// Reason explains a verdict, or why there is none. Code is stable; Detail is for people.
type Reason struct {
	Code   string `json:"code"`
	Detail string `json:"detail"`
}

// The codes of reasons.
const (
	// SampleRatioMismatch blocks: the variants do not have half of the units each.
	SampleRatioMismatch = "sample_ratio_mismatch"
	// Crossover blocks: too many units were seen in both variants.
	Crossover = "crossover"
	// ValueTooLarge blocks: the values of a unit add up to more than MaxValue.
	ValueTooLarge = "value_too_large"
	// TooFewUnits: a variant has fewer units than MinUnits.
	TooFewUnits = "too_few_units"
	// UnitsTaken: an experiment that was started earlier takes units that the plan covers. The HTTP API adds it.
	UnitsTaken = "units_taken"
	// MetricBetter and MetricWorse: the candidate is better or worse in a metric.
	MetricBetter = "metric_better"
	MetricWorse  = "metric_worse"
)

const (
	// alpha is the share of experiments without any difference that may get the verdict better or worse, whatever the
	// number of metrics and looks.
	alpha = 0.05
	// mismatch is the p-value of the sample ratio below which there is no verdict, and maxCrossed the share of units
	// seen in both variants above which there is none. GrowthBook has the same defaults.
	mismatch   = 0.001
	maxCrossed = 0.01
)

// Report is what an experiment has shown so far.
type Report struct {
	Experiment string     `json:"experiment"`
	Status     string     `json:"status"`
	Plan       Plan       `json:"plan"`
	StartedAt  *time.Time `json:"startedAt,omitempty"`
	StoppedAt  *time.Time `json:"stoppedAt,omitempty"`
	StopReason string     `json:"stopReason,omitempty"`
	Verdict    Verdict    `json:"verdict"`
	// Summary is the verdict as a sentence.
	Summary string   `json:"summary"`
	Reasons []Reason `json:"reasons"`
	// Control and Candidate are the numbers of units that saw one variant. Crossed is the number of those that saw
	// both; they are not measured.
	Control   int64 `json:"control"`
	Candidate int64 `json:"candidate"`
	Crossed   int64 `json:"crossed"`
	// SampleRatio is the p-value of the test whether both variants have half of the units.
	SampleRatio float64 `json:"sampleRatio"`
	// Metrics has the primary metric, followed by the guardrails.
	Metrics []Comparison `json:"metrics"`
}

// Comparison compares both variants in one metric.
type Comparison struct {
	Metric    Metric `json:"metric"`
	Control   Sample `json:"control"`
	Candidate Sample `json:"candidate"`
	// Difference is candidate − control. The intervals of all metrics contain the true differences at every look in
	// 95 % of all experiments. It is absent as long as there is too little to compare.
	Difference *Interval `json:"difference,omitempty"`
	// Relative is Difference divided by the control's mean; absent if that is not above zero.
	Relative *Interval `json:"relative,omitempty"`
	// Text has the same figures, formatted for people.
	Text Figures `json:"text"`
}

// Figures are the means of a Comparison, their difference and its interval, as text.
type Figures struct {
	Control    string `json:"control"`
	Candidate  string `json:"candidate"`
	Difference string `json:"difference"`
	Interval   string `json:"interval"`
}

// NewReport judges an experiment. measured has the samples of the control and the candidate in each metric, in the
// order of Plan.Metrics. crossed is the number of units that were seen in both variants. The same numbers always give
// the same report.
func NewReport(id string, s State, crossed int64, measured [][2]Sample) *Report {
	r := &Report{
		Experiment: id,
		Status:     s.Status,
		Plan:       s.Plan,
		StartedAt:  s.StartedAt,
		StoppedAt:  s.StoppedAt,
		StopReason: s.StopReason,
		Control:    measured[0][0].Units,
		Candidate:  measured[0][1].Units,
		Crossed:    crossed,
		Reasons:    []Reason{},
	}
	r.SampleRatio = sampleRatio(r.Control, r.Candidate)
	for i, m := range s.Plan.Metrics() {
		c := compare(m, measured[i][0], measured[i][1], alpha/float64(len(measured)))
		c.Text.Control = m.Format(c.Control.Mean)
		c.Text.Candidate = m.Format(c.Candidate.Mean)
		c.Text.Difference, c.Text.Interval = c.Change()
		r.Metrics = append(r.Metrics, c)
	}

	r.Verdict = r.judge()
	r.Summary = r.summary()
	return r
}

// compare compares the samples of a metric, if there is enough to compare.
func compare(m Metric, control, candidate Sample, alpha float64) Comparison {
	c := Comparison{Metric: m, Control: control, Candidate: candidate}
	switch {
	case min(control.Units, candidate.Units) < MinUnits:
		return c
	case control.Variance+candidate.Variance == 0 && control.Mean == candidate.Mean: // nothing has happened yet
		return c
	case m.Event == "" && min(control.Measured, candidate.Measured) == 0: // perhaps only one variant posts outcomes
		return c
	}

	d := difference(control, candidate, alpha)
	c.Difference = &d
	if by := control.Mean; by > 0 {
		c.Relative = &Interval{d.Value / by, d.Low / by, d.High / by}
	}

	return c
}

// judge returns the verdict, and adds its reasons.
func (r *Report) judge() Verdict {
	add := func(code, format string, args ...any) {
		r.Reasons = append(r.Reasons, Reason{code, fmt.Sprintf(format, args...)})
	}
	if r.SampleRatio < mismatch {
		add(SampleRatioMismatch,
			"%s has %d units, and %s has %d; each should have half (p = %.2g). Find out which units are lost or "+
				"counted twice",
			r.Plan.Control, r.Control, r.Plan.Candidate, r.Candidate, r.SampleRatio)
	}

	if seen := r.Control + r.Candidate + r.Crossed; float64(r.Crossed) > maxCrossed*float64(seen) {
		add(Crossover, "%d of %d units were seen in both variants; at most %v %% may be",
			r.Crossed, seen, 100*maxCrossed)
	}

	for _, m := range r.Metrics {
		if n := m.Control.TooLarge + m.Candidate.TooLarge; n > 0 {
			add(ValueTooLarge, "%s: the values of %d units add up to more than %g, which is too large to compare",
				m.Metric.Name, n, MaxValue)
		}
	}

	if len(r.Reasons) > 0 {
		return Blocked
	}

	if r.Status != Defined && min(r.Control, r.Candidate) < MinUnits {
		add(TooFewUnits, "%s has %d units, and %s has %d; each needs %d",
			r.Plan.Control, r.Control, r.Plan.Candidate, r.Candidate, MinUnits)
	}

	verdict := Undecided
	for i, m := range r.Metrics {
		difference, interval := m.Change()
		switch better, worse := m.direction(); {
		case worse:
			add(MetricWorse, "%s: %s (%s)", m.Metric.Name, difference, interval)
			verdict = Worse
		case better:
			add(MetricBetter, "%s: %s (%s)", m.Metric.Name, difference, interval)
			if i == 0 {
				verdict = Better
			}
		}
	}

	return verdict
}

// direction reports whether the whole interval is on one side of zero.
func (c *Comparison) direction() (better, worse bool) {
	if c.Difference == nil {
		return false, false
	}

	higher := c.Difference.Low > 0
	lower := c.Difference.High < 0
	if c.Metric.Lower {
		return lower, higher
	}

	return higher, lower
}
