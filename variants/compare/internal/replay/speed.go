package replay

import (
	"context"
	"runtime"
	"slices"
	"sync/atomic"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/variants/compare/internal/stats"
)

// How decisions are measured.
const (
	// timings is how often each sampled decision is timed, alternating between the variants. The median is used.
	timings = 7
	// minTiming is the minimum duration of a timing. Faster decisions are repeated to reach it.
	minTiming = time.Microsecond
	// maxMeasuringTime is the time after which measuring ends, even if decisions are left.
	maxMeasuringTime = 10 * time.Second
)

// Speed compares the duration and the allocations of Decide, on the same decisions. All ratios are candidate / control.
type Speed struct {
	// Samples is the number of decisions that were measured.
	Samples int `json:"samples"`
	// Ratio is the median of the decisions' ratios, with its interval. 1.10 means that the candidate takes 10 %
	// longer. Thresholds apply to this ratio.
	Ratio stats.Interval `json:"ratio"`
	// P50 and P99 are the ratios of the variants' quantiles.
	P50 stats.Interval `json:"p50"`
	P99 stats.Interval `json:"p99"`
	// Slower is the share of decisions in which the candidate took longer.
	Slower float64 `json:"slower"`
	// Allocations is the ratio of the allocations per decision.
	Allocations stats.Interval `json:"allocations"`
	Control     Cost           `json:"control"`
	Candidate   Cost           `json:"candidate"`
	// Note explains why there are no ratios. It is empty if there are ratios.
	Note string `json:"note,omitempty"`
	// Ratios contains the ratio of each decision, sorted, for plots.
	Ratios []float64 `json:"-"`
}

// Cost is the cost of a decision: its duration, allocations and allocated bytes.
type Cost struct {
	P50Ns       float64 `json:"p50Ns"`
	P99Ns       float64 `json:"p99Ns"`
	Allocations float64 `json:"allocations"`
	Bytes       float64 `json:"bytes"`
}

// measurement contains the measurements of one decision under both variants.
type measurement struct {
	// Each array contains one element for each variant. The unit of took is nanoseconds.
	took, allocations, bytes [2]float64
}

// measureSpeed repeats the sampled decisions, while nothing else is running. It uses a separate goroutine, because a
// decision may never finish.
func measureSpeed(ctx context.Context, cfg *Config, variants [2]aggregates.Variant, samples []sample) *Speed {
	all := make([]measurement, len(samples))
	var finished atomic.Int64
	done := make(chan struct{})
	go func() {
		defer close(done)
		began := time.Now()
		for i := range samples {
			if ctx.Err() != nil || time.Since(began) > maxMeasuringTime {
				return
			}

			all[i] = samples[i].measure(variants, i)
			finished.Store(int64(i + 1))
		}
	}()
	ticker := time.NewTicker(max(cfg.Budget, time.Second) * timings)
	defer ticker.Stop()
	for last := int64(-1); ; {
		select {
		case <-done:
			return speedOf(all[:finished.Load()])
		case <-ticker.C:
			if count := finished.Load(); count == last { // no progress since the previous tick
				speed := speedOf(all[:count])
				speed.Note = "a decision did not finish while it was being measured"
				return speed
			}

			last = finished.Load()
		}
	}
}

// measure times the variants alternately, changing the order in each iteration, and then counts allocations.
func (s *sample) measure(variants [2]aggregates.Variant, index int) (out measurement) {
	decide := func(side int) {
		defer func() { _ = recover() }() // panics have already been counted
		if s.tx != nil {
			_, _ = s.tx.run(side, variants[side].Name, s.command[side], s.body)
			return
		}

		_, _ = variants[side].Decide(s.command[side], s.body, s.state[side])
	}
	// repeat is the number of calls that each variant needs for a timing to last at least minTiming.
	repeat := [2]int{1, 1}
	for side := range repeat {
		began := time.Now()
		decide(side)
		if took := time.Since(began); took < minTiming {
			repeat[side] = int(minTiming/max(took, 50*time.Nanosecond)) + 1
		}
	}

	var took [2][timings]float64
	for iteration := range timings {
		for turn := range 2 {
			side := (index + iteration + turn) % 2
			began := time.Now()
			for range repeat[side] {
				decide(side)
			}

			took[side][iteration] = max(1, float64(time.Since(began))) / float64(repeat[side])
		}
	}

	var before, after runtime.MemStats
	for side := range took {
		slices.Sort(took[side][:])
		out.took[side] = took[side][timings/2]
		runtime.ReadMemStats(&before)
		decide(side)
		runtime.ReadMemStats(&after)
		out.allocations[side] = float64(after.Mallocs - before.Mallocs)
		out.bytes[side] = float64(after.TotalAlloc - before.TotalAlloc)
	}

	return out
}

// speedOf compares the measurements.
func speedOf(all []measurement) *Speed {
	out := &Speed{Samples: len(all)}
	pairs := make([]stats.Durations, len(all))
	var allocations stats.Pairs
	costs := [2]*Cost{&out.Control, &out.Candidate}
	for i, measured := range all {
		pairs[i] = stats.Durations{Control: measured.took[control], Candidate: measured.took[candidate]}
		allocations.Add(stats.Pair{
			Control:        measured.allocations[control],
			Candidate:      measured.allocations[candidate],
			ControlUnits:   1,
			CandidateUnits: 1,
		})
		for side, cost := range costs {
			cost.Allocations += measured.allocations[side] / float64(len(all))
			cost.Bytes += measured.bytes[side] / float64(len(all))
		}

		out.Ratios = append(out.Ratios, measured.took[candidate]/measured.took[control])
	}

	slices.Sort(out.Ratios)
	const seed = 1 // fixed, so that the same measurements give the same intervals
	speed, err := stats.CompareSpeed(pairs, seed)
	if err != nil {
		out.Note = "too few decisions for a comparison"
		return out
	}

	out.Ratio = speed.Ratio
	out.P50 = speed.P50
	out.P99 = speed.P99
	out.Slower = speed.Slower
	out.Control.P50Ns = speed.Control.P50
	out.Control.P99Ns = speed.Control.P99
	out.Candidate.P50Ns = speed.Candidate.P50
	out.Candidate.P99Ns = speed.Candidate.P99
	if relative, err := allocations.Relative(); err == nil {
		out.Allocations = stats.Interval{Value: 1 + relative.Value, Low: 1 + relative.Low, High: 1 + relative.High}
	}

	return out
}
