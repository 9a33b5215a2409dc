package experiment

import (
	"fmt"
	"time"
)

// Verdict is the conclusion of a report.
type Verdict string

// The verdicts.
const (
	// Undecided means that no metric shows a difference yet.
	Undecided Verdict = "undecided"
	// Better means that the candidate is better in the primary metric, and worse in none.
	Better Verdict = "better"
	// Worse means that the candidate is worse in some metric.
	Worse Verdict = "worse"
	// Blocked means that the numbers cannot be trusted. The reasons explain why.
	Blocked Verdict = "blocked"
)

// Reason explains a verdict, or why there is none. Code is stable, and Detail is for people.
type Reason struct {
	Code   string `json:"code"`
	Detail string `json:"detail"`
}

// The codes of reasons.
const (
	// SampleRatioMismatch blocks the verdict because the variants do not have half of the units each.
	SampleRatioMismatch = "sample_ratio_mismatch"
	// Crossover blocks the verdict because too many units were seen in both variants.
	Crossover = "crossover"
	// ValueTooLarge blocks the verdict because the values of a unit add up to more than MaxValue.
	ValueTooLarge = "value_too_large"
	// TooFewUnits means that a variant has fewer units than MinUnits.
	TooFewUnits = "too_few_units"
	// UnitsTaken means that an experiment that was started earlier takes units that the plan covers. This reason is
	// added by the HTTP API, not by NewReport.
	UnitsTaken = "units_taken"
	// MetricBetter and MetricWorse mean that the candidate is better or worse in a metric.
	MetricBetter = "metric_better"
	MetricWorse  = "metric_worse"
)

const (
	// alpha is the share of experiments without a true difference that may get the verdict Better or Worse. It does not
	// depend on the number of metrics, or on how often the results are checked.
	alpha = 0.05
	// The verdict is Blocked if the p-value of the sample ratio is below minSampleRatio, or if the share of units seen
	// in both variants is above maxCrossedShare. GrowthBook has the same defaults.
	minSampleRatio  = 0.001
	maxCrossedShare = 0.01
)

// Report contains the current results of an experiment.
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
	// Control and Candidate are the numbers of units that saw one variant. Crossed is the number of units that saw
	// both variants. Crossed units are not measured.
	Control   int64 `json:"control"`
	Candidate int64 `json:"candidate"`
	Crossed   int64 `json:"crossed"`
	// SampleRatio is the p-value of the test whether both variants have half of the units.
	SampleRatio float64 `json:"sampleRatio"`
	// Metrics contains the primary metric, followed by the guardrails.
	Metrics []Comparison `json:"metrics"`
}

// Comparison compares both variants in one metric.
type Comparison struct {
	Metric    Metric `json:"metric"`
	Control   Sample `json:"control"`
	Candidate Sample `json:"candidate"`
	// Difference is candidate − control. In 95 % of all experiments, the intervals of all metrics contain the true
	// differences at all times. Difference is nil until there is enough data to compare.
	Difference *Interval `json:"difference,omitempty"`
	// Relative is Difference divided by the control's mean. It is nil unless that mean is above zero.
	Relative *Interval `json:"relative,omitempty"`
	// Text contains the same figures, formatted for people.
	Text Figures `json:"text"`
}

// Figures are the means of a Comparison, their difference and its interval, as text.
type Figures struct {
	Control    string `json:"control"`
	Candidate  string `json:"candidate"`
	Difference string `json:"difference"`
	Interval   string `json:"interval"`
}

// NewReport evaluates an experiment. measured contains the samples of the control and the candidate in each metric, in
// the order of Plan.Metrics. crossed is the number of units that were seen in both variants. The same numbers always
// give the same report.
func NewReport(id string, state State, crossed int64, measured [][2]Sample) *Report {
	report := &Report{
		Experiment: id,
		Status:     state.Status,
		Plan:       state.Plan,
		StartedAt:  state.StartedAt,
		StoppedAt:  state.StoppedAt,
		StopReason: state.StopReason,
		Control:    measured[0][0].Units,
		Candidate:  measured[0][1].Units,
		Crossed:    crossed,
		Reasons:    []Reason{},
	}
	report.SampleRatio = sampleRatio(report.Control, report.Candidate)

	alphaPerMetric := alpha / float64(len(measured)) // Bonferroni correction
	for i, metric := range state.Plan.Metrics() {
		comparison := compare(metric, measured[i][0], measured[i][1], alphaPerMetric)
		comparison.Text.Control = metric.Format(comparison.Control.Mean)
		comparison.Text.Candidate = metric.Format(comparison.Candidate.Mean)
		comparison.Text.Difference, comparison.Text.Interval = comparison.Change()
		report.Metrics = append(report.Metrics, comparison)
	}

	report.Verdict = report.decideVerdict()
	report.Summary = report.summary()
	return report
}

// compare compares the samples of a metric, if there is enough to compare.
func compare(metric Metric, control, candidate Sample, alpha float64) Comparison {
	comparison := Comparison{Metric: metric, Control: control, Candidate: candidate}
	switch {
	case min(control.Units, candidate.Units) < MinUnits:
		return comparison
	case control.Variance+candidate.Variance == 0 && control.Mean == candidate.Mean: // nothing has happened yet
		return comparison
	// Clients may post values for only one variant, which would look like a difference.
	case metric.Event == "" && min(control.Measured, candidate.Measured) == 0:
		return comparison
	}

	diff := difference(control, candidate, alpha)
	comparison.Difference = &diff
	if base := control.Mean; base > 0 {
		comparison.Relative = &Interval{Value: diff.Value / base, Low: diff.Low / base, High: diff.High / base}
	}

	return comparison
}

// decideVerdict returns the verdict, and appends the reasons for it to r.Reasons.
func (r *Report) decideVerdict() Verdict {
	addReason := func(code, format string, args ...any) {
		r.Reasons = append(r.Reasons, Reason{code, fmt.Sprintf(format, args...)})
	}
	if r.SampleRatio < minSampleRatio {
		addReason(SampleRatioMismatch,
			"%s has %d units, and %s has %d; each should have half (p = %.2g). Find out which units are lost or "+
				"counted twice",
			r.Plan.Control, r.Control, r.Plan.Candidate, r.Candidate, r.SampleRatio)
	}

	if seen := r.Control + r.Candidate + r.Crossed; float64(r.Crossed) > maxCrossedShare*float64(seen) {
		addReason(Crossover, "%d of %d units were seen in both variants; at most %v %% may be",
			r.Crossed, seen, 100*maxCrossedShare)
	}

	for _, m := range r.Metrics {
		if n := m.Control.TooLarge + m.Candidate.TooLarge; n > 0 {
			addReason(ValueTooLarge, "%s: the values of %d units add up to more than %g, which is too large to compare",
				m.Metric.Name, n, MaxValue)
		}
	}

	if len(r.Reasons) > 0 {
		return Blocked
	}

	if r.Status != Defined && min(r.Control, r.Candidate) < MinUnits {
		addReason(TooFewUnits, "%s has %d units, and %s has %d; each needs %d",
			r.Plan.Control, r.Control, r.Plan.Candidate, r.Candidate, MinUnits)
	}

	verdict := Undecided
	for i, m := range r.Metrics {
		difference, interval := m.Change()
		switch better, worse := m.direction(); {
		case worse:
			addReason(MetricWorse, "%s: %s (%s)", m.Metric.Name, difference, interval)
			verdict = Worse
		case better:
			addReason(MetricBetter, "%s: %s (%s)", m.Metric.Name, difference, interval)
			if i == 0 { // only the primary metric can make the candidate better
				verdict = Better
			}
		}
	}

	return verdict
}

// direction reports whether the candidate is better or worse. Both results are false if the interval is missing or
// includes zero.
func (c *Comparison) direction() (better, worse bool) {
	if c.Difference == nil {
		return false, false
	}

	higher := c.Difference.Low > 0
	lower := c.Difference.High < 0
	if c.Metric.LowerIsBetter {
		return lower, higher
	}

	return higher, lower
}
