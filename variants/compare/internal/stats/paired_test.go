package stats

import (
	"math"
	"math/rand/v2"
	"testing"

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
	p := pairs(Pair{4, 5, 1, 1}, Pair{6, 8, 1, 1}, Pair{1, 4, 1, 1}, Pair{9, 11, 1, 1})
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

// Plain sums give the same intervals as adding one cluster after the other.
func TestSums(t *testing.T) {
	all := []Pair{{1, 2, 3, 3}, {4, 4, 2, 2}, {7, 9, 1, 1}}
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
