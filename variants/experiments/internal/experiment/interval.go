package experiment

import (
	"math"

	"gonum.org/v1/gonum/mathext"
)

// Sample summarises the units that saw one variant, in one metric.
type Sample struct {
	Units int64 `json:"units"`
	// Measured is the number of units with any value. The other units count as zero.
	Measured int64   `json:"measured"`
	Mean     float64 `json:"mean"`
	// Variance is the sample variance of the units' values (divided by n−1).
	Variance float64 `json:"variance"`
	// Negative is the number of units whose value is below zero.
	Negative int64 `json:"negative,omitempty"`
	// Capped is the number of units whose sum is further from zero than the metric's cap, or than MaxValue if it has
	// none. They count as that limit.
	Capped int64 `json:"capped,omitempty"`
}

// standardError returns the standard error of the mean.
func (s Sample) standardError() float64 { return math.Sqrt(s.Variance / float64(s.Units)) }

// MaxValue limits the numbers that can be measured, so that their squares can be added up.
const MaxValue = 1e15

// MinUnits is the number of units that each variant needs before there is an interval, because the variance has to be
// estimated.
const MinUnits = 100

// Interval is an estimate with its confidence interval.
type Interval struct {
	Value float64 `json:"value"`
	Low   float64 `json:"low"`
	High  float64 `json:"high"`
}

// Test is a statistical test. The tests differ only in how many standard errors an interval is wide.
type Test string

// The tests.
const (
	// Sequential has intervals that are valid however often the results are checked.
	Sequential Test = "sequential"
	// FixedHorizon is the usual z-test. Its intervals are narrower, but are valid only at a time that was chosen before
	// the experiment began.
	FixedHorizon Test = "fixed_horizon"
)

// tuningUnits is the number of units of both variants together at which a sequential interval is narrowest, relative to
// the standard error. GrowthBook's statistics library, gbstats, has the same default.
const tuningUnits = 5000

// criticalValue returns the number of standard errors between an estimate and each end of its interval. The interval
// then misses the truth in a share alpha of all experiments. units is the number of units in both variants together.
//
// The sequential value is that of the asymptotic confidence sequence of Waudby-Smith, Arbour, Sinha, Kennedy and
// Ramdas, "Time-uniform central limit theory and asymptotic confidence sequences", arXiv 2103.06476v7: equation 9,
// with the ρ² of equation 161.
func (t Test) criticalValue(units int64, alpha float64) float64 {
	if t == FixedHorizon {
		return mathext.NormalQuantile(1 - alpha/2)
	}

	logTerm := -2 * math.Log(alpha)
	scaledUnits := float64(units) * (logTerm + math.Log(logTerm+1)) / tuningUnits // n·ρ²
	return math.Sqrt(2 * (scaledUnits + 1) / scaledUnits * math.Log(math.Sqrt(scaledUnits+1)/alpha))
}

// difference returns candidate − control with its confidence interval. The variants may have different variances, as in
// Welch, "The significance of the difference between two means when the population variances are unequal", Biometrika
// 29 (1938). With MinUnits in each variant, the normal distribution is close enough to Student's.
func difference(control, candidate Sample, criticalValue float64) Interval {
	value := candidate.Mean - control.Mean
	width := criticalValue * math.Hypot(control.standardError(), candidate.standardError())
	return Interval{Value: value, Low: value - width, High: value + width}
}

// pValue returns the two-sided p-value of the fixed-horizon test for the difference.
func pValue(control, candidate Sample) float64 {
	z := (candidate.Mean - control.Mean) / math.Hypot(control.standardError(), candidate.standardError())
	return chiSquaredSurvival(z * z)
}

// chiSquaredSurvival returns the probability that a χ² variable with one degree of freedom exceeds x (Abramowitz and
// Stegun, Handbook of Mathematical Functions, 26.4.19).
func chiSquaredSurvival(x float64) float64 {
	if math.IsInf(x, 1) {
		return 0
	}

	return mathext.GammaIncRegComp(0.5, x/2)
}

// relativeDifference returns candidate ÷ control − 1 with its confidence interval, or nil unless both means are
// positive.
//
// Dividing the interval of the difference by the control's mean would ignore that this mean is an estimate, too. So the
// interval is computed for the logarithm of the ratio, whose variance follows from the delta method, and it never
// reaches −100 %. See Katz, Baptista, Azen and Pike, "Obtaining confidence intervals for the risk ratio in cohort
// studies", Biometrics 34 (1978); and for means Hedges, Gurevitch and Curtis, "The meta-analysis of response
// ratios in experimental ecology", Ecology 80 (1999).
func relativeDifference(control, candidate Sample, criticalValue float64) *Interval {
	if !control.hasPositiveMean(criticalValue) || !candidate.hasPositiveMean(criticalValue) {
		return nil
	}

	ratio := candidate.Mean / control.Mean
	logError := math.Hypot(control.standardError()/control.Mean, candidate.standardError()/candidate.Mean)
	factor := math.Exp(criticalValue * logError)
	return &Interval{Value: ratio - 1, Low: ratio/factor - 1, High: ratio*factor - 1}
}

// hasPositiveMean reports whether the true mean is above zero. If some values are negative, as profits can be, the
// whole interval of the mean must show that.
func (s Sample) hasPositiveMean(criticalValue float64) bool {
	if s.Negative > 0 {
		return s.Mean > criticalValue*s.standardError()
	}

	return s.Mean > 0
}
