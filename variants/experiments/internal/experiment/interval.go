package experiment

import "math"

// Sample summarises the units that saw one variant, in one metric.
type Sample struct {
	Units int64 `json:"units"`
	// Measured is the number of units with any value. The other units count as zero.
	Measured int64   `json:"measured"`
	Mean     float64 `json:"mean"`
	// Variance is the sample variance of the units' values (divided by n−1).
	Variance float64 `json:"variance"`
	// TooLarge is the number of units whose sum is more than MaxValue away from zero. They count as MaxValue.
	TooLarge int64 `json:"tooLarge,omitempty"`
}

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

// tuningUnits is the number of units of both variants together at which the interval is narrowest, relative to the
// standard error. GrowthBook's statistics library, gbstats, has the same default.
const tuningUnits = 5000

// difference returns candidate − control with its confidence interval. In a share of 1−alpha of all experiments, the
// interval contains the true difference at all times, however often the results are checked. An experiment may
// therefore be stopped as soon as the interval excludes zero.
//
// It is the asymptotic confidence sequence of Waudby-Smith, Arbour, Sinha, Kennedy and Ramdas, "Time-uniform central
// limit theory and asymptotic confidence sequences", arXiv 2103.06476v7: equation 9, with the ρ² of equation 161.
func difference(control, candidate Sample, alpha float64) Interval {
	logTerm := -2 * math.Log(alpha)
	scaledUnits := float64(control.Units+candidate.Units) * (logTerm + math.Log(logTerm+1)) / tuningUnits // n·ρ²
	bound := math.Sqrt(2 * (scaledUnits + 1) / scaledUnits * math.Log(math.Sqrt(scaledUnits+1)/alpha))
	standardError := math.Sqrt(control.Variance/float64(control.Units) + candidate.Variance/float64(candidate.Units))
	width := bound * standardError
	value := candidate.Mean - control.Mean
	return Interval{Value: value, Low: value - width, High: value + width}
}
