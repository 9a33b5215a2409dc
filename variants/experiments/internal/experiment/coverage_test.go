package experiment

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestRelativeIntervalsArePossible(t *testing.T) {
	report := NewReport("few", planned(nil), 0, [][2]Sample{{conversionSample(40, 2000), conversionSample(8, 2000)}})
	assert.Equal(t, "-80.00 % (-93.82 to -35.31)", report.Metrics[0].Text.Relative)

	// A ratio says nothing if either mean may be zero or negative.
	certain := Sample{Units: 1000, Mean: 5, Variance: 100, Negative: 300}
	uncertain := Sample{Units: 1000, Mean: 0.5, Variance: 100, Negative: 450}
	assert.NotNil(t, relativeDifference(certain, certain, 2))
	assert.Nil(t, relativeDifference(uncertain, certain, 2))
	assert.Nil(t, relativeDifference(certain, uncertain, 2))
	assert.Nil(t, relativeDifference(conversionSample(40, 2000), conversionSample(0, 2000), 2))
}

// The size of the simulation. The sequential test is also checked at earlier looks.
const (
	simulatedExperiments = 10_000
	simulatedUnits       = 2000
	unitsPerLook         = 200
)

// simulatedMetric generates the values of a metric.
type simulatedMetric struct {
	// mean is the true mean of the control.
	mean float64
	// draw returns a random number for a unit, and value turns it into the unit's value under a relative effect. All
	// effects share the random numbers, which saves most of the time.
	draw  func(*rand.Rand) float64
	value func(random, effect float64) float64
}

var simulatedMetrics = map[string]simulatedMetric{
	"conversion of 10 %": {
		mean: 0.1,
		draw: (*rand.Rand).Float64,
		value: func(random, effect float64) float64 {
			if random < 0.1*(1+effect) {
				return 1
			}

			return 0
		},
	},
	"lognormal with σ = 1": {
		mean:  math.Exp(0.5),
		draw:  func(r *rand.Rand) float64 { return math.Exp(r.NormFloat64()) },
		value: func(random, effect float64) float64 { return random * (1 + effect) },
	},
}

// moments collects the values of a sample.
type moments struct{ units, sum, squares float64 }

func (m *moments) add(value float64) {
	m.units++
	m.sum += value
	m.squares += value * value
}

func (m *moments) sample() Sample {
	mean := m.sum / m.units
	variance := (m.squares - m.sum*mean) / (m.units - 1)
	return Sample{Units: int64(m.units), Measured: int64(m.units), Mean: mean, Variance: variance}
}

// findings are what the intervals of one experiment have shown, at any look.
type findings struct{ missedDifference, missedRelative, decided bool }

// look computes the intervals, and adds what they show.
func (f *findings) look(metric simulatedMetric, effect float64, test Test, control, candidate *moments) {
	comparison := Comparison{Control: control.sample(), Candidate: candidate.sample()}
	comparison.estimate(test, 1)

	misses := func(i *Interval, truth float64) bool { return i.Low > truth || i.High < truth }
	better, worse := comparison.direction()
	f.decided = f.decided || better || worse
	f.missedDifference = f.missedDifference || misses(comparison.Difference, metric.mean*effect)
	if comparison.Relative != nil { // At an early look, nobody may have converted.
		f.missedRelative = f.missedRelative || misses(comparison.Relative, effect)
	}
}

// simulateOne runs one experiment for each effect, and returns the findings of both tests.
func simulateOne(r *rand.Rand, metric simulatedMetric, effects []float64) map[Test][]findings {
	sequential := make([]findings, len(effects))
	fixedHorizon := make([]findings, len(effects))
	var control moments
	candidates := make([]moments, len(effects))
	for units := 1; units <= simulatedUnits; units++ {
		control.add(metric.value(metric.draw(r), 0))
		random := metric.draw(r)
		for i, effect := range effects {
			candidates[i].add(metric.value(random, effect))
			if units%unitsPerLook == 0 {
				sequential[i].look(metric, effect, Sequential, &control, &candidates[i])
			}
		}
	}

	for i, effect := range effects {
		fixedHorizon[i].look(metric, effect, FixedHorizon, &control, &candidates[i])
	}

	return map[Test][]findings{Sequential: sequential, FixedHorizon: fixedHorizon}
}

// share returns the share of the experiments for which is returns true.
func share(all []findings, is func(findings) bool) float64 {
	count := 0
	for _, f := range all {
		if is(f) {
			count++
		}
	}

	return float64(count) / float64(len(all))
}

// The intervals contain the truth as often as they claim, for small and large effects. Those of the fixed-horizon test
// are not wider than necessary. Without an effect, few experiments get a verdict.
func TestIntervalsContainTheTruth(t *testing.T) {
	effects := []float64{-0.8, -0.5, -0.1, 0, 0.1, 1, 3}
	for name, metric := range simulatedMetrics {
		type scenario struct {
			test   Test
			effect float64
		}
		r := rand.New(rand.NewPCG(3, 4))
		found := map[scenario][]findings{}
		for range simulatedExperiments {
			for test, byEffect := range simulateOne(r, metric, effects) {
				for i, effect := range effects {
					found[scenario{test, effect}] = append(found[scenario{test, effect}], byEffect[i])
				}
			}
		}

		require.Len(t, found, 2*len(effects))
		for s, all := range found {
			difference := share(all, func(f findings) bool { return !f.missedDifference })
			relative := share(all, func(f findings) bool { return !f.missedRelative })
			decided := share(all, func(f findings) bool { return f.decided })
			label := fmt.Sprintf("%s, %s, %+.0f %%", name, s.test, 100*s.effect)
			t.Logf("%s: difference %.4f, relative %.4f, decided %.4f", label, difference, relative, decided)

			assert.GreaterOrEqual(t, min(difference, relative), 0.94, label)
			if s.test == FixedHorizon {
				assert.LessOrEqual(t, max(difference, relative), 0.97, label)
			}
			if s.effect == 0 {
				assert.LessOrEqual(t, decided, 0.06, label)
			}
		}
	}
}

// With the computed number of units, the test finds the effect as often as was asked for.
func TestUnitsNeededGiveThePower(t *testing.T) {
	const effect, experiments = 0.3, 2000
	metric := simulatedMetrics["conversion of 10 %"]
	r := rand.New(rand.NewPCG(5, 6))
	for _, test := range []Test{FixedHorizon, Sequential} {
		units, isPossible := ConversionEffect(metric.mean, effect).UnitsNeeded(test, 0.8, 1)
		require.True(t, isPossible)

		all := make([]findings, experiments)
		for i := range all {
			var control, candidate moments
			for range units {
				control.add(metric.value(metric.draw(r), 0))
				candidate.add(metric.value(metric.draw(r), effect))
			}

			all[i].look(metric, effect, test, &control, &candidate)
		}

		power := share(all, func(f findings) bool { return f.decided })
		assert.InDelta(t, 0.8, power, 0.03, "%s, %d units", test, units)
	}
}
