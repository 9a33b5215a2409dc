package bench

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"runtime"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"
)

// Run holds the options that all benchmarks share.
type Run struct {
	// Progress is called with a description of the current step and its progress. It is called concurrently. Optional.
	Progress func(what string, done, total int)
	// Logger is slog.Default() by default.
	Logger *slog.Logger
}

func (r Run) withDefaults() Run {
	if r.Progress == nil {
		r.Progress = func(string, int, int) {}
	}
	r.Logger = cmp.Or(r.Logger, slog.Default())

	return r
}

// Name returns a unique name, so that benchmarks do not touch anything else on the servers.
func Name(separator string) string {
	return "cqrsflow" + separator + "bench" + separator + strconv.FormatUint(rand.Uint64(), 36)
}

// side is one of the two implementations that a benchmark compares.
type side struct {
	name string
	// run prepares the work, does it once, and returns how long it took without the preparation.
	run   func(ctx context.Context) (time.Duration, error)
	rates []float64
}

// alternate measures every side once per iteration. The order changes, so that caches and a varying disk speed affect
// all sides alike. It appends each measured rate, which is the number of records divided by the duration, to the side's
// rates. The first iteration always runs, but no other iteration starts after the limit.
func (r Run) alternate(ctx context.Context, iterations int, limit time.Duration, records int, sides ...*side) error {
	began := time.Now()
	for iteration := range iterations {
		if iteration > 0 && time.Since(began) > limit {
			r.Logger.Warn("fewer iterations were measured, because of the time limit",
				"iterations", iteration, "limit", limit.String())
			break
		}

		for i := range sides {
			s := sides[(i+iteration)%len(sides)]
			r.Progress("measuring", iteration*len(sides)+i, iterations*len(sides))
			runtime.GC() // so that the garbage of one side does not slow down the next
			took, err := s.run(ctx)
			if err != nil {
				return fmt.Errorf("%s: %w", s.name, err)
			}

			s.rates = append(s.rates, rate(records, took))
		}
	}

	r.Progress("measuring", iterations*len(sides), iterations*len(sides))
	return nil
}

// Each calls f concurrently for every number from 0 to n-1. The first error cancels the other calls and is returned.
func Each(ctx context.Context, n int, f func(ctx context.Context, i int) error) error {
	all, ctx := errgroup.WithContext(ctx)
	for i := range n {
		all.Go(func() error { return f(ctx, i) })
	}

	return all.Wait()
}

// median returns the median of rates, or 0 if there are none.
func median(rates []float64) float64 {
	if len(rates) == 0 {
		return 0
	}

	s := slices.Sorted(slices.Values(rates))
	if len(s)%2 == 0 {
		return (s[len(s)/2-1] + s[len(s)/2]) / 2
	}

	return s[len(s)/2]
}

// budget divides the remaining time among the remaining steps.
type budget struct {
	end   time.Time
	steps int
}

// next returns a context with the next step's share of the time.
func (b *budget) next(ctx context.Context) (context.Context, context.CancelFunc) {
	share := time.Until(b.end) / time.Duration(max(1, b.steps))
	b.steps--
	return context.WithTimeout(ctx, share)
}
