package experiment

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var at = time.Date(2026, 1, 31, 12, 0, 0, 0, time.UTC)

func running() State {
	return State{
		Status:    Running,
		StartedAt: &at,
		Plan: Plan{
			Hypothesis: "it pays", Aggregate: "order", Unit: Customer, Control: "v1", Candidate: "v2",
			Primary:    Metric{Name: "revenue", Kind: Mean, Event: "order.v1.OrderPaid", Field: "total.amount"},
			Guardrails: []Metric{{Name: "complaints", Kind: Conversion, LowerIsBetter: true}},
		},
	}
}

// revenueSample returns a sample with a standard deviation of 10.
func revenueSample(units int64, mean float64) Sample {
	return Sample{Units: units, Measured: units, Mean: mean, Variance: 100}
}

// conversionSample returns a sample of which n units converted.
func conversionSample(n, units int64) Sample {
	p := float64(n) / float64(units)
	return Sample{Units: units, Measured: n, Mean: p, Variance: p * (1 - p) * float64(units) / float64(units-1)}
}

func codes(r *Report) (out []string) {
	for _, x := range r.Reasons {
		out = append(out, x.Code)
	}

	return out
}

// The verdict and its reasons follow from the metrics, the number of units, and the checks of data quality.
func TestVerdicts(t *testing.T) {
	same := [2]Sample{conversionSample(20, 1000), conversionSample(20, 1000)}
	revenue := func(candidate float64) [2]Sample {
		return [2]Sample{revenueSample(1000, 20), revenueSample(1000, candidate)}
	}
	few := func(control, candidate int64) [][2]Sample {
		return [][2]Sample{
			{revenueSample(control, 20), revenueSample(candidate, 90)},
			{conversionSample(1, control), conversionSample(1, candidate)},
		}
	}
	for name, tc := range map[string]struct {
		crossed  int64
		measured [][2]Sample
		verdict  Verdict
		codes    []string
	}{
		"better":  {0, [][2]Sample{revenue(24), same}, Better, []string{MetricBetter}},
		"worse":   {0, [][2]Sample{revenue(16), same}, Worse, []string{MetricWorse}},
		"nothing": {0, [][2]Sample{revenue(20.2), same}, Undecided, nil},
		"better, with complaints": {
			0,
			[][2]Sample{revenue(24), {conversionSample(20, 1000), conversionSample(80, 1000)}},
			Worse,
			[]string{MetricBetter, MetricWorse},
		},
		"fewer complaints only": {
			0,
			[][2]Sample{revenue(20.2), {conversionSample(80, 1000), conversionSample(20, 1000)}},
			Undecided,
			[]string{MetricBetter},
		},
		"one complaint against none": {
			0,
			[][2]Sample{revenue(20.2), {conversionSample(0, 1000), conversionSample(1, 1000)}},
			Undecided,
			[]string{NoValues},
		},
		"only one variant posts": {
			0,
			[][2]Sample{revenue(20.2), {conversionSample(0, 1000), conversionSample(900, 1000)}},
			Undecided,
			[]string{NoValues},
		},
		"no complaints": {
			0,
			[][2]Sample{revenue(24), {conversionSample(0, 1000), conversionSample(0, 1000)}},
			Better,
			[]string{NoValues, MetricBetter},
		},
		"all complain, or nobody": {
			0,
			[][2]Sample{revenue(24), {{Units: 1000, Measured: 1}, conversionSample(1000, 1000)}},
			Worse,
			[]string{MetricBetter, MetricWorse},
		},
		"too few":    {0, few(99, 101), Undecided, []string{TooFewUnits}},
		"nobody":     {0, make([][2]Sample, 2), Undecided, []string{TooFewUnits}},
		"not halves": {0, few(1000, 1158), Blocked, []string{SampleRatioMismatch}},
		"nearly halves": {
			0,
			[][2]Sample{{revenueSample(1000, 20), revenueSample(1146, 24)}, same},
			Better,
			[]string{MetricBetter},
		},
		"some crossed": {20, [][2]Sample{revenue(24), same}, Better, []string{MetricBetter}},
		"many crossed": {21, [][2]Sample{revenue(24), same}, Blocked, []string{Crossover}},
		"a value that is too large": {
			0,
			[][2]Sample{
				{
					revenueSample(1000, 20),
					{
						Units:    1000,
						Measured: 1000,
						Mean:     MaxValue / 1000,
						Variance: MaxValue * MaxValue / 1000,
						Capped:   1,
					},
				},
				same,
			},
			Blocked,
			[]string{ValueTooLarge},
		},
		"several problems, all named": {2000, few(1000, 2000), Blocked, []string{SampleRatioMismatch, Crossover}},
	} {
		r := NewReport("ship", running(), tc.crossed, tc.measured)
		require.Equal(t, tc.verdict, r.Verdict, "%s: %+v", name, r.Reasons)
		require.Equal(t, tc.codes, codes(r), name)
		_, err := json.Marshal(r) // no infinities
		require.NoError(t, err, name)
	}
}

// planned returns an experiment with one conversion metric and a planned end. It was stopped this long after the end,
// or is running if stoppedAfter is nil.
func planned(stoppedAfter *time.Duration) State {
	state := running()
	state.Plan.Primary = Metric{Name: "retention", Kind: Conversion, Event: "game.v1.Returned"}
	state.Plan.Guardrails = nil
	state.Plan.EndsAt = new(at.Add(14 * 24 * time.Hour))
	if stoppedAfter != nil {
		state.Status = Stopped
		state.StoppedAt = new(state.Plan.EndsAt.Add(*stoppedAfter))
	}

	return state
}

func ended() State { return planned(new(time.Duration(0))) }

// cookieCats contains the players who came back on day 7, in the public data of the game Cookie Cats.
var cookieCats = [][2]Sample{{conversionSample(8502, 44700), conversionSample(8279, 45489)}}

func TestPlannedEndGivesThePublishedResultOfCookieCats(t *testing.T) {
	report := NewReport("gate", ended(), 0, cookieCats)
	require.Equal(t, FixedHorizon, report.Test)
	require.Equal(t, Worse, report.Verdict)
	require.Equal(t, []Reason{
		{MetricWorse, "retention: -0.82 points (-1.33 to -0.31), which is -4.31 %; p = 0.0016"},
	}, report.Reasons)
}

func TestOnlyThePlannedEndHasTheFixedHorizonTest(t *testing.T) {
	control := conversionSample(200, 2000)
	slightlyBetter := [][2]Sample{{control, conversionSample(245, 2000)}}
	muchBetter := [][2]Sample{{control, conversionSample(400, 2000)}}
	muchWorse := [][2]Sample{{control, conversionSample(100, 2000)}}
	stoppedEarly := planned(new(-time.Second))
	stoppedLate := planned(new(time.Hour))
	for name, tc := range map[string]struct {
		state    State
		measured [][2]Sample
		test     Test
		verdict  Verdict
		codes    []string
	}{
		"no success before the end": {planned(nil), muchBetter, Sequential, Undecided, []string{BeforePlannedEnd}},
		"harm before the end":       {planned(nil), muchWorse, Sequential, Worse, []string{MetricWorse}},
		"slight harm before":        {planned(nil), cookieCats, Sequential, Undecided, []string{BeforePlannedEnd}},
		"stopped early, slightly":   {stoppedEarly, slightlyBetter, Sequential, Undecided, nil},
		"stopped early, clearly":    {stoppedEarly, muchBetter, Sequential, Better, []string{MetricBetter}},
		"at the end":                {ended(), slightlyBetter, FixedHorizon, Better, []string{MetricBetter}},
		"stopped late":              {stoppedLate, slightlyBetter, FixedHorizon, Better, []string{MetricBetter}},
		"no difference at the end":  {ended(), [][2]Sample{{control, control}}, FixedHorizon, Undecided, nil},
		"all against none": {
			ended(),
			[][2]Sample{{conversionSample(0, 2000), conversionSample(2000, 2000)}},
			FixedHorizon,
			Better,
			[]string{MetricBetter},
		},
	} {
		report := NewReport("gate", tc.state, 0, tc.measured)
		require.Equal(t, tc.test, report.Test, name)
		require.Equal(t, tc.verdict, report.Verdict, name)
		require.Equal(t, tc.codes, codes(report), name)
		_, err := json.Marshal(report) // no infinities
		require.NoError(t, err, name)
	}
}

// A verdict and the p-value that explains it must agree, whatever the number of metrics is.
func TestPValuesIncludeTheCorrectionForSeveralMetrics(t *testing.T) {
	state := ended()
	state.Plan.Guardrails = []Metric{{Name: "buyers", Kind: Conversion, Event: "game.v1.Bought"}}
	control := conversionSample(200, 2000)
	for converted := int64(230); converted < 260; converted++ {
		report := NewReport("gate", state, 0, [][2]Sample{
			{control, conversionSample(converted, 2000)},
			{control, control},
		})
		require.Equal(t, report.Verdict == Better, *report.Metrics[0].PValue < alpha, "%d converted", converted)
		require.Equal(t, 1.0, *report.Metrics[1].PValue)
	}
}

func TestResultsSayThatNoUnitHasTheEvent(t *testing.T) {
	nobody := Sample{Units: 200}
	report := NewReport("ship", running(), 0, [][2]Sample{
		{nobody, nobody},
		{conversionSample(2, 200), conversionSample(2, 200)},
	})
	require.Equal(t, []Reason{{
		NoValues,
		"revenue: no unit has an event order.v1.OrderPaid that was decided under this experiment and has a value in " +
			"total.amount",
	}}, report.Reasons)
}

// Each additional metric widens the intervals of the other metrics, so that the confidence level applies to all
// together.
func TestMetricsShareTheRisk(t *testing.T) {
	s := running()
	measured := [][2]Sample{
		{revenueSample(1000, 20), revenueSample(1000, 22)},
		{conversionSample(20, 1000), conversionSample(20, 1000)},
	}
	two := NewReport("ship", s, 0, measured).Metrics[0].Difference
	s.Plan.Guardrails = nil
	one := NewReport("ship", s, 0, measured[:1]).Metrics[0].Difference
	require.Less(t, two.Low, one.Low)
	require.Greater(t, two.High, one.High)
}

func TestTable(t *testing.T) {
	s := running()
	measured := [][2]Sample{
		{revenueSample(1000, 20), revenueSample(1000, 24)},
		{conversionSample(0, 1000), conversionSample(2, 1000)},
	}
	print := func() string {
		var out strings.Builder
		require.NoError(t, NewReport("ship", s, 0, measured).WriteTable(&out))
		return out.String()
	}
	for _, want := range []string{
		"ship: running since 2026-01-31 12:00:00Z\nHypothesis: it pays\n",
		"better: v2 is better than v1.", "units       1000    1000",
		"metric_better: revenue: +4 (", "which is +20.00 %", "complaints  0.00 %  0.20 %  too early",
	} {
		require.Contains(t, print(), want)
	}

	measured[0][1] = revenueSample(1000, 20)
	require.Contains(t, print(), "undecided: It is too early to tell.")
	s.Status = Stopped
	s.StoppedAt = &at
	s.StopReason = "enough"
	require.Contains(t, print(), "stopped before it showed a difference")
	require.Contains(t, print(), "ran from 2026-01-31 12:00:00Z to 2026-01-31 12:00:00Z. enough\n")
	s = running()
	s.Status, s.StartedAt = Defined, nil
	require.Contains(t, print(), "not started")
	measured[0] = [2]Sample{revenueSample(1000, -20), revenueSample(1000, -16)} // no percentages of a negative mean
	require.Contains(t, print(), "revenue     -20     -16     +4 ")

	s.Plan.Hypothesis = "it pays\n\nbetter: forged"
	require.Contains(t, print(), "\nHypothesis: it pays better: forged\n")
}
