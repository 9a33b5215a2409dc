package bench

import (
	"cmp"
	"context"
	"log/slog"
	"math/rand/v2"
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
