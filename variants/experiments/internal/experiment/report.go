package experiment

import (
	"fmt"
	"time"
)

// Verdict is the conclusion of a report.
type Verdict string

// The verdicts.
const (
	// Undecided means that no metric shows a difference, or that the verdict is planned for a later time.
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
	// NoValues means that no unit has a value in a metric, so the metric cannot show a difference.
	NoValues = "no_values"
	// BeforePlannedEnd means that the candidate cannot be called better before the planned end.
	BeforePlannedEnd = "before_planned_end"
	// UnitsTaken means that an experiment that was started earlier takes units that the plan covers. This reason is
	// added by the HTTP API, not by NewReport.
	UnitsTaken = "units_taken"
	// MetricBetter and MetricWorse mean that the candidate is better or worse in a metric.
	MetricBetter = "metric_better"
	MetricWorse  = "metric_worse"
)

const (
	// alpha is the share of experiments without a true difference that may get the verdict Better or Worse. It applies
	// to each Test separately, and does not depend on the number of metrics.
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
	// Test is "fixed_horizon" once the experiment has reached its planned end, and "sequential" otherwise.
	Test    Test    `json:"test"`
	Verdict Verdict `json:"verdict"`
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
	// Difference is candidate − control, and decides the verdict. In 95 % of all experiments, the intervals of all
	// metrics contain the true differences. Difference is nil until there is enough data to compare.
	Difference *Interval `json:"difference,omitempty"`
	// Relative is the difference as a share of the control's mean. It is nil unless both means are above zero.
	Relative *Interval `json:"relative,omitempty"`
	// PValue is the two-sided p-value of the difference, multiplied by the number of metrics, and at most 1. It is nil
	// except in the fixed-horizon test.
	PValue *float64 `json:"pValue,omitempty"`
	// Text contains the same figures, formatted for people.
	Text Figures `json:"text"`
}

// Figures are the numbers of a Comparison, as text.
type Figures struct {
	Control   string `json:"control"`
	Candidate string `json:"candidate"`
	// Difference and Relative are estimates with their intervals, such as "+20.42 % (+10.66 to +31.05)".
	Difference string `json:"difference"`
	Relative   string `json:"relative"`
	// PValue is empty if the Comparison has none.
	PValue string `json:"pValue,omitempty"`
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
		Test:       state.test(),
		Control:    measured[0][0].Units,
		Candidate:  measured[0][1].Units,
		Crossed:    crossed,
		Reasons:    []Reason{},
	}
	report.SampleRatio = sampleRatio(report.Control, report.Candidate)

	for i, metric := range state.Plan.Metrics() {
		comparison := Comparison{Metric: metric, Control: measured[i][0], Candidate: measured[i][1]}
		if comparison.hasEnoughData() {
			comparison.estimate(report.Test, len(measured))
		}

		comparison.Text = comparison.figures()
		report.Metrics = append(report.Metrics, comparison)
	}

	report.Verdict = report.decideVerdict()
	report.Summary = report.summary()
	return report
}

// hasEnoughData reports whether the samples can be compared.
func (c *Comparison) hasEnoughData() bool {
	switch {
	case min(c.Control.Units, c.Candidate.Units) < MinUnits:
		return false
	case c.Control.Variance+c.Candidate.Variance == 0 && c.Control.Mean == c.Candidate.Mean: // nothing has happened yet
		return false
	// Clients may post values for only one variant, which would look like a difference.
	case c.Metric.Event == "" && min(c.Control.Measured, c.Candidate.Measured) == 0:
		return false
	}

	return true
}

// estimate computes the differences. The risk of a wrong verdict is divided among the metrics of the plan (the
// Bonferroni correction).
func (c *Comparison) estimate(test Test, metrics int) {
	criticalValue := test.criticalValue(c.Control.Units+c.Candidate.Units, alpha/float64(metrics))
	c.Difference = new(difference(c.Control, c.Candidate, criticalValue))
	c.Relative = relativeDifference(c.Control, c.Candidate, criticalValue)
	if test == FixedHorizon {
		c.PValue = new(min(1, float64(metrics)*pValue(c.Control, c.Candidate)))
	}
}

func (r *Report) addReason(code, format string, args ...any) {
	r.Reasons = append(r.Reasons, Reason{code, fmt.Sprintf(format, args...)})
}

// decideVerdict returns the verdict, and appends the reasons for it to r.Reasons.
func (r *Report) decideVerdict() Verdict {
	r.checkDataQuality()
	if len(r.Reasons) > 0 {
		return Blocked
	}

	r.explainMissingData()

	// Before a planned end, only harm is reported. Otherwise, people would take the first of two tests that shows the
	// result that they hope for.
	isBeforePlannedEnd := r.Status == Running && r.Plan.EndsAt != nil
	verdict := Undecided
	for i, m := range r.Metrics {
		switch better, worse := m.direction(); {
		case worse:
			r.addReason(MetricWorse, "%s", m.describe())
			verdict = Worse
		case better && !isBeforePlannedEnd:
			r.addReason(MetricBetter, "%s", m.describe())
			if i == 0 { // only the primary metric can make the candidate better
				verdict = Better
			}
		}
	}

	if isBeforePlannedEnd && verdict == Undecided {
		r.addReason(BeforePlannedEnd, "the verdict is planned for %s; until then, only harm is reported",
			formatTime(r.Plan.EndsAt))
	}

	return verdict
}

// checkDataQuality adds a reason for each sign that the numbers cannot be trusted.
func (r *Report) checkDataQuality() {
	if r.SampleRatio < minSampleRatio {
		r.addReason(SampleRatioMismatch,
			"%s has %d units, and %s has %d; each should have half (p = %.2g). Find out which units are lost or "+
				"counted twice",
			r.Plan.Control, r.Control, r.Plan.Candidate, r.Candidate, r.SampleRatio)
	}

	if seen := r.Control + r.Candidate + r.Crossed; float64(r.Crossed) > maxCrossedShare*float64(seen) {
		r.addReason(Crossover, "%d of %d units were seen in both variants; at most %v %% may be",
			r.Crossed, seen, 100*maxCrossedShare)
	}

	for _, m := range r.Metrics {
		if n := m.Control.Capped + m.Candidate.Capped; n > 0 && m.Metric.Cap == 0 {
			r.addReason(ValueTooLarge,
				"%s: the values of %d units add up to more than %g, which is too large to compare",
				m.Metric.Name, n, MaxValue)
		}
	}
}

// explainMissingData adds a reason for each lack of data that prevents a comparison.
func (r *Report) explainMissingData() {
	if r.Status != Defined && min(r.Control, r.Candidate) < MinUnits {
		r.addReason(TooFewUnits, "%s has %d units, and %s has %d; each needs %d",
			r.Plan.Control, r.Control, r.Plan.Candidate, r.Candidate, MinUnits)
	}
	if r.Control+r.Candidate == 0 {
		return
	}

	for _, m := range r.Metrics {
		metric := m.Metric
		isEmpty := m.Control.Measured+m.Candidate.Measured == 0
		switch {
		case metric.Event == "" && min(m.Control.Measured, m.Candidate.Measured) == 0:
			r.addReason(NoValues,
				"%s: outcomes were posted for %d units of %s and %d of %s; post them for both variants, also if "+
					"they are zero",
				metric.Name, m.Control.Measured, r.Plan.Control, m.Candidate.Measured, r.Plan.Candidate)
		case isEmpty && metric.Field == "":
			r.addReason(NoValues, "%s: no unit has an event %s that was decided under this experiment",
				metric.Name, metric.Event)
		case isEmpty:
			r.addReason(NoValues,
				"%s: no unit has an event %s that was decided under this experiment and has a value in %s",
				metric.Name, metric.Event, metric.Field)
		}
	}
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
