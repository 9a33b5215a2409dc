package stats

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"

	"gonum.org/v1/gonum/mathext"
)

// Durations are how long the same piece of work took under both variants. Both are above zero and have the same unit.
type Durations struct{ Control, Candidate float64 }

// Speed is a comparison of durations. All ratios are candidate / control, so 1.10 means that the candidate takes 10 %
// longer.
type Speed struct {
	Pairs int `json:"pairs"`
	// Ratio is the median of the pairs' ratios. Use it for thresholds: a busy machine slows both durations of a pair,
	// and a pause that affects only one of them is a single outlier.
	Ratio Interval `json:"ratio"`
	// Slower is the share of pairs in which the candidate took longer. Ties count as half.
	Slower float64 `json:"slower"`
	// P50 and P99 are the ratios of the variants' quantiles.
	P50 Interval `json:"p50"`
	P99 Interval `json:"p99"`
	// Control and Candidate are these quantiles, in the unit of the durations.
	Control   Quantiles `json:"control"`
	Candidate Quantiles `json:"candidate"`
}

// Quantiles contains the median and the 99th percentile of durations.
type Quantiles struct {
	P50 float64 `json:"p50"`
	P99 float64 `json:"p99"`
}

const (
	// resamples is the number of bootstrap samples, and maxResampledPairs is the largest number of pairs in each.
	resamples         = 1000
	maxResampledPairs = 20_000
)

// CompareSpeed compares durations that were measured in pairs. It needs at least 6 pairs. Errors wrap
// event.ErrInvalid.
//
// The interval of Ratio is exact for any distribution of the durations, because it uses order statistics, like the sign
// test (Thompson, Annals of Mathematical Statistics 7(3), 1936). The intervals of P50 and P99 are approximate: they are
// a percentile bootstrap of whole pairs (Efron and Tibshirani, An Introduction to the Bootstrap, 1993, chapter 13). For
// P99, measure a thousand pairs or more. The same durations and seed give the same result.
func CompareSpeed(pairs []Durations, seed uint64) (Speed, error) {
	ratios := make([]float64, len(pairs))
	control := make([]float64, len(pairs))
	candidate := make([]float64, len(pairs))
	slower := 0.0
	for i, pair := range pairs {
		// The comparisons are negated so that they also reject NaN.
		if !(pair.Control > 0) || !(pair.Candidate > 0) || math.IsInf(pair.Control, 0) ||
			math.IsInf(pair.Candidate, 0) {
			return Speed{}, invalid("pair %d took %v and %v; durations must be above zero",
				i, pair.Control, pair.Candidate)
		}

		control[i] = pair.Control
		candidate[i] = pair.Candidate
		ratios[i] = pair.Candidate / pair.Control
		switch {
		case pair.Candidate > pair.Control:
			slower++
		case pair.Candidate == pair.Control:
			slower += 0.5
		}
	}

	rank := medianRank(len(pairs), alpha)
	if rank == 0 {
		return Speed{}, fmt.Errorf("%w: %d pairs; the median needs 6", ErrTooFew, len(pairs))
	}

	for _, values := range [][]float64{ratios, control, candidate} {
		slices.Sort(values)
	}

	speed := Speed{
		Pairs:     len(pairs),
		Slower:    slower / float64(len(pairs)),
		Ratio:     Interval{Value: quantile(ratios, 0.5), Low: ratios[rank-1], High: ratios[len(ratios)-rank]},
		Control:   quantilesOf(control),
		Candidate: quantilesOf(candidate),
	}
	speed.P50.Value = speed.Candidate.P50 / speed.Control.P50
	speed.P99.Value = speed.Candidate.P99 / speed.Control.P99
	bootstrap(&speed, pairs, seed)
	return speed, nil
}

func quantilesOf(sorted []float64) Quantiles {
	return Quantiles{P50: quantile(sorted, 0.5), P99: quantile(sorted, 0.99)}
}

// medianRank returns the largest k for which the median lies between the k-th smallest and the k-th largest of n
// values with a probability of at least 1−alpha: P(Binomial(n, ½) < k) ≤ alpha/2. It returns 0 if there is none.
func medianRank(n int, alpha float64) int {
	if n == 0 {
		return 0
	}

	low, high := 0, n/2 // low always satisfies the condition
	for low < high {
		mid := (low + high + 1) / 2
		tailProbability := mathext.RegIncBeta(float64(n-mid+1), float64(mid), 0.5)
		if tailProbability <= alpha/2 {
			low = mid
		} else {
			high = mid - 1
		}
	}

	return low
}

// bootstrap sets the intervals of the P50 and P99 ratios, by drawing whole pairs with replacement. If there are more
// than maxResampledPairs pairs, it uses a random sample of that size. Fewer pairs give a wider interval, by the square
// root of the ratio of the two sizes. The result is therefore narrowed by the same factor (Politis and Romano, Annals
// of Statistics 22(4), 1994).
func bootstrap(speed *Speed, pairs []Durations, seed uint64) {
	random := rand.New(rand.NewPCG(seed, 0))
	narrowing := 1.0
	if len(pairs) > maxResampledPairs {
		narrowing = math.Sqrt(float64(maxResampledPairs) / float64(len(pairs)))
		subset := make([]Durations, maxResampledPairs)
		for i := range subset {
			subset[i] = pairs[random.IntN(len(pairs))]
		}

		pairs = subset
	}

	control := newRanking(pairs, func(d Durations) float64 { return d.Control })
	candidate := newRanking(pairs, func(d Durations) float64 { return d.Candidate })
	var p50, p99 [resamples]float64
	draws := make([]int32, len(pairs)) // how often each pair was drawn
	for resample := range resamples {
		clear(draws)
		for range pairs {
			draws[random.IntN(len(pairs))]++
		}

		controlQuantiles := control.quantiles(draws)
		candidateQuantiles := candidate.quantiles(draws)
		p50[resample] = candidateQuantiles.P50 / controlQuantiles.P50
		p99[resample] = candidateQuantiles.P99 / controlQuantiles.P99
	}

	setBounds := func(i *Interval, ratios []float64) {
		slices.Sort(ratios)
		middle := quantile(ratios, 0.5)
		// The bounds are moved and narrowed on the logarithmic scale, so that they stay above zero.
		i.Low = i.Value * math.Pow(quantile(ratios, alpha/2)/middle, narrowing)
		i.High = i.Value * math.Pow(quantile(ratios, 1-alpha/2)/middle, narrowing)
	}
	setBounds(&speed.P50, p50[:])
	setBounds(&speed.P99, p99[:])
}

// ranking contains durations in ascending order, with the index of the pair that each belongs to.
type ranking struct {
	values []float64
	pair   []int
}

func newRanking(pairs []Durations, durationOf func(Durations) float64) ranking {
	r := ranking{make([]float64, len(pairs)), make([]int, len(pairs))}
	for i := range r.pair {
		r.pair[i] = i
	}

	slices.SortFunc(r.pair, func(a, b int) int { return cmp.Compare(durationOf(pairs[a]), durationOf(pairs[b])) })
	for rank, i := range r.pair {
		r.values[rank] = durationOf(pairs[i])
	}

	return r
}

// quantiles returns the quantiles of a bootstrap sample, in which each value occurs as often as its pair was drawn.
// The sample has as many values as r.
func (r ranking) quantiles(draws []int32) Quantiles {
	size := len(r.values)
	var found [4]float64 // the values on both sides of each quantile
	p50Rank := int(0.5 * float64(size-1))
	p99Rank := int(0.99 * float64(size-1))
	ranks := [4]int{p50Rank, min(size-1, p50Rank+1), p99Rank, min(size-1, p99Rank+1)}
	// Walk through the values in ascending order. seen counts the draws so far, so a value is at a wanted rank as soon
	// as seen exceeds that rank.
	seen, nextRank := 0, 0
	for i, value := range r.values {
		seen += int(draws[r.pair[i]])
		for nextRank < len(ranks) && ranks[nextRank] < seen {
			found[nextRank] = value
			nextRank++
		}

		if nextRank == len(ranks) {
			break
		}
	}

	interpolate := func(low, high, q float64) float64 {
		at := q * float64(size-1)
		return low + (at-math.Floor(at))*(high-low)
	}
	return Quantiles{P50: interpolate(found[0], found[1], 0.5), P99: interpolate(found[2], found[3], 0.99)}
}

// quantile returns a quantile of the values, which must be in ascending order and must not be empty. It interpolates
// linearly (type 7 of Hyndman and Fan, The American Statistician 50(4), 1996, like numpy).
func quantile(sorted []float64, q float64) float64 {
	at := q * float64(len(sorted)-1)
	i := int(at)
	if i+1 >= len(sorted) {
		return sorted[len(sorted)-1]
	}

	return sorted[i] + (at-float64(i))*(sorted[i+1]-sorted[i])
}
