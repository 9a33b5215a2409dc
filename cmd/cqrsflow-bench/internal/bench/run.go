package bench

import (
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

// Run has the options of all benchmarks.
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
	if r.Logger == nil {
		r.Logger = slog.Default()
	}

	return r
}

func def[T comparable](v *T, d T) {
	var zero T
	if *v == zero {
		*v = d
	}
}

// Name returns a unique name, so that benchmarks do not touch anything else on the servers.
func Name(separator string) string {
	return "cqrsflow" + separator + "bench" + separator + strconv.FormatUint(rand.Uint64(), 36)
}

// side is one of the two things that are compared.
type side struct {
	name string
	// run prepares the work, does it once, and returns how long it took without the preparation.
	run   func(ctx context.Context) (time.Duration, error)
	rates []float64
}

// alternate runs all sides rounds times, in changing order, so that caches and a varying disk speed affect all of them.
// It appends each round's rate, n divided by the duration, to the side's rates. Except for the first, no round begins
// after the limit.
func (r Run) alternate(ctx context.Context, rounds int, limit time.Duration, n int, sides ...*side) error {
	began := time.Now()
	for round := range rounds {
		if round > 0 && time.Since(began) > limit {
			r.Logger.Warn("fewer rounds were measured, because of the time limit",
				"rounds", round, "limit", limit.String())
			break
		}

		for i := range sides {
			s := sides[(i+round)%len(sides)]
			r.Progress("measuring", round*len(sides)+i, rounds*len(sides))
			runtime.GC() // so that the garbage of one side does not slow down the next
			took, err := s.run(ctx)
			if err != nil {
				return fmt.Errorf("%s: %w", s.name, err)
			}

			s.rates = append(s.rates, rate(n, took))
		}
	}

	r.Progress("measuring", rounds*len(sides), rounds*len(sides))
	return nil
}

// Each runs f for every number below n, all at the same time. It returns the first error, which cancels the others.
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
