package experiment

import (
	"encoding/json"
	"math"
	"math/rand/v2"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

// testdata/gbstats.py has written gbstats.json with GrowthBook's gbstats.
func TestNumbersAgreeWithGbstats(t *testing.T) {
	b, err := os.ReadFile("testdata/gbstats.json")
	require.NoError(t, err)
	var golden struct {
		Differences []struct {
			Control, Candidate Sample
			Alpha              float64
			Want               Interval
		}
		Ratios []struct {
			Control, Candidate int64
			P                  float64
		}
	}
	require.NoError(t, json.Unmarshal(b, &golden))
	require.Len(t, golden.Differences, 30)
	require.Len(t, golden.Ratios, 6)
	near := func(want, got float64) {
		t.Helper()
		require.InDelta(t, want, got, 1e-6*max(1, math.Abs(want)))
	}
	for _, c := range golden.Differences {
		got := difference(c.Control, c.Candidate, Sequential.criticalValue(c.Control.Units+c.Candidate.Units, c.Alpha))
		near(c.Want.Value, got.Value)
		near(c.Want.Low, got.Low)
		near(c.Want.High, got.High)
	}

	for _, c := range golden.Ratios {
		near(c.P, sampleRatio(c.Control, c.Candidate))
	}

	require.Equal(t, 1.0, sampleRatio(0, 0))
}

// add adds a unit to the sample (Welford's method).
func (s *Sample) add(v float64) {
	s.Units++
	s.Measured++
	from := v - s.Mean
	s.Mean += from / float64(s.Units)
	if s.Units > 1 {
		s.Variance += (from*(v-s.Mean) - s.Variance) / float64(s.Units-1)
	}
}

// simulate runs experiments whose results are read after every 50 units, and returns the share of those that ever had
// the verdict better or worse, and the share whose intervals always contained the true effect.
func simulate(draw func(*rand.Rand) float64, effect float64) (decided, covered float64) {
	const experiments, looks, perLook = 400, 160, 50
	r := rand.New(rand.NewPCG(1, 2))
	plan := Plan{Control: "v1", Candidate: "v2", Primary: Metric{Name: "revenue", Kind: Mean}}
	for range experiments {
		var samples [2]Sample
		found, missed := false, false
		for range looks {
			for range perLook {
				i := r.IntN(2)
				samples[i].add(draw(r) + float64(i)*effect)
			}

			report := NewReport("aa", State{Status: Running, Plan: plan}, 0, [][2]Sample{samples})
			found = found || report.Verdict == Better || report.Verdict == Worse
			if d := report.Metrics[0].Difference; d != nil {
				missed = missed || d.Low > effect || d.High < effect
			}
		}

		if found {
			decided++
		}
		if !missed {
			covered++
		}
	}

	return decided / experiments, covered / experiments
}

// Of experiments without any difference, at most 5 % ever have a verdict, although the results are read after every 50
// units. This holds for common and rare conversions, for skewed amounts, and for a few enormous amounts.
func TestFalsePositiveRateIsBounded(t *testing.T) {
	happens := func(r *rand.Rand, p float64) float64 {
		if r.Float64() < p {
			return 1
		}

		return 0
	}
	for name, draw := range map[string]func(*rand.Rand) float64{
		"half convert":       func(r *rand.Rand) float64 { return happens(r, 0.5) },
		"1 of 100 converts":  func(r *rand.Rand) float64 { return happens(r, 0.01) },
		"1 of 1000 converts": func(r *rand.Rand) float64 { return happens(r, 0.001) },
		"nearly all convert": func(r *rand.Rand) float64 { return happens(r, 0.99) },
		"amounts":            func(r *rand.Rand) float64 { return 40 * r.ExpFloat64() },
		"amounts of few":     func(r *rand.Rand) float64 { return happens(r, 0.02) * 40 * r.ExpFloat64() },
		"enormous amounts":   func(r *rand.Rand) float64 { return math.Exp(2 * r.NormFloat64()) },
	} {
		decided, covered := simulate(draw, 0)
		t.Logf("%s: %.3f", name, decided)
		require.LessOrEqual(t, decided, 0.05, name)
		require.InDelta(t, 1, decided+covered, 1e-9, name)
	}
}

// A difference is found, and the intervals contain it at every look.
func TestADifferenceIsFound(t *testing.T) {
	decided, covered := simulate(func(r *rand.Rand) float64 { return 40 * r.ExpFloat64() }, 5)
	require.Greater(t, decided, 0.9)
	require.GreaterOrEqual(t, covered, 0.95)
}
