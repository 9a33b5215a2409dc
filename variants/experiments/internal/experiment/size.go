package experiment

import (
	"math"

	"gonum.org/v1/gonum/mathext"
)

// Effect is a true difference between the variants that an experiment should detect.
type Effect struct {
	// Difference is candidate − control. It must not be zero.
	Difference float64
	// ControlVariance and CandidateVariance are the variances of the units' values.
	ControlVariance, CandidateVariance float64
}

// ConversionEffect returns the effect of a relative change, such as 0.05, of the share of units that convert.
func ConversionEffect(rate, change float64) Effect {
	changed := rate * (1 + change)
	return Effect{
		Difference:        changed - rate,
		ControlVariance:   rate * (1 - rate),
		CandidateVariance: changed * (1 - changed),
	}
}

// MeanEffect returns the effect of a relative change, such as 0.05, of a mean. It assumes that the standard deviation
// stays the same.
func MeanEffect(mean, standardDeviation, change float64) Effect {
	variance := standardDeviation * standardDeviation
	return Effect{Difference: mean * change, ControlVariance: variance, CandidateVariance: variance}
}

// maxUnits limits the result of UnitsNeeded.
const maxUnits = 1e15

// UnitsNeeded returns the number of units that each variant needs, so that the test shows the effect with the
// probability power, which must be at least 0.5 and below 1. metrics is the number of metrics in the plan. The result
// is at least MinUnits. It returns false if the effect is too small for any experiment.
//
// The formula is n = (z + z_power)² · (σ₁² + σ₂²) ÷ δ², where z is the critical value of the test; see Chow, Shao and
// Wang, Sample Size Calculations in Clinical Research, 2nd edition, 2008. For the sequential test, the result is an
// upper bound, because that test may also show the effect earlier.
func (e Effect) UnitsNeeded(test Test, power float64, metrics int) (units int64, isPossible bool) {
	standardErrors := func(units int64) float64 {
		return math.Abs(e.Difference) / math.Sqrt((e.ControlVariance+e.CandidateVariance)/float64(units))
	}
	isEnough := func(units int64) bool {
		criticalValue := test.criticalValue(2*units, alpha/float64(metrics))
		return standardErrors(units) >= criticalValue+mathext.NormalQuantile(power)
	}
	if !isEnough(maxUnits) {
		return 0, false
	}

	// The critical value of the sequential test depends on the number of units, so the formula is solved by bisection.
	tooFew, enough := int64(MinUnits-1), int64(maxUnits)
	for enough-tooFew > 1 {
		middle := (tooFew + enough) / 2
		if isEnough(middle) {
			enough = middle
		} else {
			tooFew = middle
		}
	}

	return enough, true
}
