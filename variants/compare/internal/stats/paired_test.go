package stats

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
)

func pairs(ps ...Pair) (out Pairs) {
	for _, p := range ps {
		out.Add(p)
	}

	return out
}

// With one unit per cluster, the interval is that of the paired t-test. The differences are 1, 2, 3 and 2.
func TestSingleUnitClustersMatchPairedTTest(t *testing.T) {
	p := pairs(Pair{4, 5, 1, 1}, Pair{6, 8, 1, 1}, Pair{3, 6, 1, 1}, Pair{7, 9, 1, 1})
	c, err := p.Absolute()
	require.NoError(t, err)
	const quantile = 3.182446305284263 // the 97.5% quantile of Student's t with 3 degrees of freedom
	width := quantile * math.Sqrt(2.0/3/4)
	require.InDelta(t, 2, c.Value, 1e-12)
	require.InDelta(t, 2-width, c.Low, 1e-9)
	require.InDelta(t, 2+width, c.High, 1e-9)
	relative, err := p.Relative()
	require.NoError(t, err)
	require.InDelta(t, 0.4, relative.Value, 1e-12)
}

// If both versions do the same, the difference is exactly zero.
func TestPairsThatAreAlike(t *testing.T) {
	p := pairs(Pair{0.1, 0.1, 3, 3}, Pair{0.7, 0.7, 2, 2}, Pair{12.3, 12.3, 7, 7})
	for _, compare := range []func() (Interval, error){p.Absolute, p.Relative} {
		c, err := compare()
		require.NoError(t, err)
		require.Equal(t, Interval{}, c)
	}
}

// Streams have different numbers of commands, and the commands of a stream are correlated. Intervals that are
// clustered by stream contain the true difference in 95 % of all replays. If every command counted as independent, far
// fewer would.
func TestClusteredIntervalsContainTrueValue(t *testing.T) {
	const runs, streams, truth = 1000, 60, 0.1
	r := rand.New(rand.NewPCG(4, 0))
	covered, naive := 0, 0
	for range runs {
		var clustered, single Pairs
		for range streams {
			commands := 1 + r.IntN(20)
			effect := truth + 0.3*r.NormFloat64() // the effect on this stream
			var p Pair
			for range commands {
				a := 10 + r.NormFloat64()
				b := a * (1 + effect)
				p.Control = p.Control + a
				p.Candidate = p.Candidate + b
				single.Add(Pair{a, b, 1, 1})
			}

			p.ControlUnits = float64(commands)
			p.CandidateUnits = float64(commands)
			clustered.Add(p)
		}

		c, err := clustered.Relative()
		require.NoError(t, err)
		s, err := single.Relative()
		require.NoError(t, err)
		require.InDelta(t, c.Value, s.Value, 1e-9)
		if c.Low <= truth && truth <= c.High {
			covered++
		}
		if s.Low <= truth && truth <= s.High {
			naive++
		}
	}

	t.Logf("clustered %d, naive %d of %d", covered, naive, runs)
	// slightly less with few streams
	require.InDelta(t, 0.95, float64(covered)/runs, twoStandardErrors(0.95, runs)+0.01)
	require.Less(t, float64(naive)/runs, 0.6)
}

// At both bounds of the relative interval, the paired t-test of candidate − factor × control is just significant.
func TestRelativeIntervalIsFiellers(t *testing.T) {
	all := []Pair{{4, 15, 1, 1}, {6, 28, 1, 1}, {3, 16, 1, 1}, {7, 19, 1, 1}, {5, 22, 1, 1}}
	relative, err := pairs(all...).Relative()
	require.NoError(t, err)
	require.InDelta(t, 3, relative.Value, 1e-12)

	testAt := func(difference float64) Interval {
		var scaled Pairs
		for _, p := range all {
			p.Control *= 1 + difference
			scaled.Add(p)
		}

		absolute, err := scaled.Absolute()
		require.NoError(t, err)
		return absolute
	}
	require.InDelta(t, 0, testAt(relative.Low).Low, 1e-9)
	require.InDelta(t, 0, testAt(relative.High).High, 1e-9)
}

// Relative intervals contain the true effect even if it is large, or if the control is known only roughly. With few
// buyers, a symmetric interval from the delta method contains an effect of +50 % in less than 80 % of all replays.
func TestRelativeIntervalsContainLargeEffects(t *testing.T) {
	const runs, streams = 4000, 500
	// buyers returns the totals of a stream that buys with the given probability under the control. The same random
	// number decides for both variants, because they see the same commands.
	buyers := func(r *rand.Rand, probability, factor, amount float64) Pair {
		p := Pair{ControlUnits: 1, CandidateUnits: 1}
		inclination := r.Float64()
		if inclination < probability {
			p.Control = amount
		}
		if inclination < probability*factor {
			p.Candidate = amount
		}

		return p
	}
	for name, tc := range map[string]struct {
		stream      func(r *rand.Rand, factor float64) Pair
		minCoverage float64
		// minIntervals is less than runs if some replays have too few buyers for an interval.
		minIntervals int
	}{
		"a rate of 10 %": {func(r *rand.Rand, factor float64) Pair { return buyers(r, 0.1, factor, 1) }, 0.93, runs},
		"lognormal means": {func(r *rand.Rand, factor float64) Pair {
			return Pair{math.Exp(r.NormFloat64()), factor * math.Exp(r.NormFloat64()), 1, 1}
		}, 0.93, runs},
		"ten buyers with lognormal amounts": {func(r *rand.Rand, factor float64) Pair {
			return buyers(r, 0.02, factor, math.Exp(r.NormFloat64()))
		}, 0.92, runs / 2},
	} {
		for _, effect := range []float64{-0.8, 0.5, 3} {
			r := rand.New(rand.NewPCG(5, 0))
			intervals, covered := 0, 0
			for range runs {
				var p Pairs
				for range streams {
					p.Add(tc.stream(r, 1+effect))
				}

				relative, err := p.Relative()
				if err != nil {
					continue
				}

				require.GreaterOrEqual(t, relative.Low, -1.0)
				intervals++
				if relative.Low <= effect && effect <= relative.High {
					covered++
				}
			}

			require.GreaterOrEqual(t, intervals, tc.minIntervals, "%s, effect %v", name, effect)
			coverage := float64(covered) / float64(intervals)
			t.Logf("%s, effect %+.0f %%: coverage %.3f of %d intervals", name, 100*effect, coverage, intervals)
			assert.GreaterOrEqual(t, coverage, tc.minCoverage, "%s, effect %v", name, effect)
		}
	}
}

// A metric that can be negative, such as a profit, can decrease by more than 100 %.
func TestRelativeIntervalOfALoss(t *testing.T) {
	relative, err := pairs(Pair{10, -9, 1, 1}, Pair{11, -12, 1, 1}, Pair{9, -9, 1, 1}).Relative()
	require.NoError(t, err)
	require.InDelta(t, -2, relative.Value, 1e-12)
	require.Less(t, relative.Low, relative.Value)
}

// Plain sums give the same intervals as adding one cluster after the other.
func TestSums(t *testing.T) {
	all := []Pair{{20, 22, 3, 3}, {14, 14, 2, 2}, {8, 9, 1, 1}}
	s := Sums{N: 3}
	for _, p := range all {
		x := [columns]float64{p.Control, p.ControlUnits, p.Candidate, p.CandidateUnits}
		k := 0
		for i := range x {
			s.Sum[i] += x[i]
			for j := i; j < columns; j++ {
				s.Products[k] += x[i] * x[j]
				k++
			}
		}
	}

	want, err := pairs(all...).Relative()
	require.NoError(t, err)
	got, err := s.Pairs().Relative()
	require.NoError(t, err)
	require.InDelta(t, want.Low, got.Low, 1e-9)
	require.InDelta(t, want.High, got.High, 1e-9)
}

func TestPairsAreChecked(t *testing.T) {
	for _, tc := range []struct {
		p        Pairs
		category error
	}{
		{Sums{}.Pairs(), ErrTooFew},
		{pairs(Pair{1, 1, 1, 1}), ErrTooFew},
		{pairs(Pair{}, Pair{}), ErrNoUnits},
		{pairs(Pair{0, 1, 1, 1}, Pair{0, 2, 1, 1}), ErrBaseline},
		{pairs(Pair{0, 1, 1, 1}, Pair{0, 2, 1, 1}, Pair{5, 2, 1, 1}), ErrBaseline},
		{pairs(Pair{5, 0, 1, 1}, Pair{5.1, 0, 1, 1}), ErrTooFew},
		{pairs(Pair{math.NaN(), 1, 1, 1}, Pair{0, 2, 1, 1}), event.ErrInvalid},
	} {
		_, err := tc.p.Relative()
		require.ErrorIs(t, err, tc.category)
		require.ErrorIs(t, err, event.ErrInvalid)
	}
}

// twoStandardErrors returns two standard errors of a share that is estimated from n simulations.
func twoStandardErrors(share float64, n int) float64 {
	return 2 * math.Sqrt(share*(1-share)/float64(n))
}
