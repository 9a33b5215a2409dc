package replay

import (
	"context"
	"runtime"
	"slices"
	"sync/atomic"
	"time"

	"github.com/cqrsflow/cqrsflow/compare/internal/stats"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
)

// How decisions are measured.
const (
	// rounds is how often each sampled decision is timed, alternating between the versions. The median counts.
	rounds = 7
	// leastTimed is the minimum duration of a timing. Faster decisions are repeated to reach it.
	leastTimed = time.Microsecond
	// enough is the time after which measuring ends, even if decisions are left.
	enough = 10 * time.Second
)

// Speed compares the duration and the allocations of Decide, on the same decisions. All ratios are candidate / control.
type Speed struct {
	// Samples is the number of decisions that were measured.
	Samples int `json:"samples"`
	// Ratio is the median of the decisions' ratios, with its interval. 1.10 means that the candidate takes 10 %
	// longer. Thresholds apply to this ratio.
	Ratio stats.Interval `json:"ratio"`
	// P50 and P99 are the ratios of the versions' quantiles.
	P50 stats.Interval `json:"p50"`
	P99 stats.Interval `json:"p99"`
	// Slower is the share of decisions in which the candidate took longer.
	Slower float64 `json:"slower"`
	// Allocations is the ratio of the allocations per decision.
	Allocations stats.Interval `json:"allocations"`
	Control     Cost           `json:"control"`
	Candidate   Cost           `json:"candidate"`
	// Note explains why there are no ratios; empty if there are.
	Note string `json:"note,omitempty"`
	// Ratios has the ratio of each decision, sorted, for plots.
	Ratios []float64 `json:"-"`
}

// Cost is the cost of a decision: its duration, allocations and allocated bytes.
type Cost struct {
	P50Ns       float64 `json:"p50Ns"`
	P99Ns       float64 `json:"p99Ns"`
	Allocations float64 `json:"allocations"`
	Bytes       float64 `json:"bytes"`
}

// measured has the measurements of one decision under both versions.
type measured struct {
	took, allocations, bytes [2]float64
}

// measure repeats the sampled decisions, while nothing else is running. It uses a separate goroutine, because a
// decision may never finish.
func measure(ctx context.Context, cfg *Config, variants [2]aggregates.Variant, samples []sample) *Speed {
	all := make([]measured, len(samples))
	var at atomic.Int64
	done := make(chan struct{})
	go func() {
		defer close(done)
		began := time.Now()
		for i := range samples {
			if ctx.Err() != nil || time.Since(began) > enough {
				return
			}

			all[i] = samples[i].measure(variants, i)
			at.Store(int64(i + 1))
		}
	}()
	timer := time.NewTicker(max(cfg.Budget, time.Second) * rounds)
	defer timer.Stop()
	for last := int64(-1); ; {
		select {
		case <-done:
			return speedOf(all[:at.Load()])
		case <-timer.C:
			if now := at.Load(); now == last {
				s := speedOf(all[:now])
				s.Note = "a decision did not finish while it was being measured"
				return s
			}

			last = at.Load()
		}
	}
}

// measure times the versions alternately, starting with the other one in each round, and then counts allocations.
func (s *sample) measure(variants [2]aggregates.Variant, n int) (m measured) {
	decide := func(v int) {
		defer func() { _ = recover() }() // panics have already been counted
		if s.tx != nil {
			_, _ = s.tx.run(v, variants[v].Name, s.command[v], s.body)
			return
		}

		_, _ = variants[v].Decide(s.command[v], s.body, s.state[v])
	}
	repeat := [2]int{1, 1}
	for v := range repeat {
		began := time.Now()
		decide(v)
		if took := time.Since(began); took < leastTimed {
			repeat[v] = int(leastTimed/max(took, 50*time.Nanosecond)) + 1
		}
	}

	var took [2][rounds]float64
	for round := range rounds {
		for turn := range 2 {
			v := (n + round + turn) % 2
			began := time.Now()
			for range repeat[v] {
				decide(v)
			}

			took[v][round] = max(1, float64(time.Since(began))) / float64(repeat[v])
		}
	}

	var before, after runtime.MemStats
	for v := range took {
		slices.Sort(took[v][:])
		m.took[v] = took[v][rounds/2]
		runtime.ReadMemStats(&before)
		decide(v)
		runtime.ReadMemStats(&after)
		m.allocations[v] = float64(after.Mallocs - before.Mallocs)
		m.bytes[v] = float64(after.TotalAlloc - before.TotalAlloc)
	}

	return m
}

// speedOf compares the measurements.
func speedOf(all []measured) *Speed {
	out := &Speed{Samples: len(all)}
	pairs := make([]stats.Durations, len(all))
	var allocations stats.Pairs
	costs := [2]*Cost{&out.Control, &out.Candidate}
	for i, m := range all {
		pairs[i] = stats.Durations{Control: m.took[control], Candidate: m.took[candidate]}
		allocations.Add(stats.Pair{
			Control:        m.allocations[control],
			Candidate:      m.allocations[candidate],
			ControlUnits:   1,
			CandidateUnits: 1,
		})
		for v, c := range costs {
			c.Allocations += m.allocations[v] / float64(len(all))
			c.Bytes += m.bytes[v] / float64(len(all))
		}

		out.Ratios = append(out.Ratios, m.took[candidate]/m.took[control])
	}

	slices.Sort(out.Ratios)
	s, err := stats.CompareSpeed(pairs, 1)
	if err != nil {
		out.Note = "too few decisions for a comparison"
		return out
	}

	out.Ratio = s.Ratio
	out.P50 = s.P50
	out.P99 = s.P99
	out.Slower = s.Slower
	out.Control.P50Ns = s.Control.P50
	out.Control.P99Ns = s.Control.P99
	out.Candidate.P50Ns = s.Candidate.P50
	out.Candidate.P99Ns = s.Candidate.P99
	if a, err := allocations.Relative(); err == nil {
		out.Allocations = stats.Interval{Value: 1 + a.Value, Low: 1 + a.Low, High: 1 + a.High}
	}

	return out
}
