package results

import (
	"math"
	"slices"
)

// Percentile returns the smallest value that is not exceeded by the given percentage of the values (the nearest rank).
// There must be at least one value.
func Percentile(values []float64, percent int) float64 {
	sorted := slices.Sorted(slices.Values(values))
	rank := int(math.Ceil(float64(percent*len(sorted)) / 100))
	return sorted[max(rank, 1)-1]
}

// Round rounds a value to a number of decimal places, which keeps the file short.
func Round(value float64, places int) float64 {
	scale := math.Pow10(places)
	return math.Round(value*scale) / scale
}
