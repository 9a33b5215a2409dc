// Package backoff waits between attempts at an operation that fails.
package backoff

import (
	"context"
	"math/rand/v2"
	"time"
)

// Wait waits before the next attempt: for least after attempt 0, twice as long after each further one, and never longer
// than most. The actual wait is random, between half of that and all of it. If ctx ends first, Wait returns its error.
func Wait(ctx context.Context, least, most time.Duration, attempt int) error {
	return Sleep(ctx, Pause(least, most, attempt))
}

// Pause returns how long Wait would wait.
func Pause(least, most time.Duration, attempt int) time.Duration {
	return jittered(pause(least, most, attempt))
}

// Sleep waits for d. If ctx ends first, it returns its error.
func Sleep(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func pause(least, most time.Duration, attempt int) time.Duration {
	d := least << min(attempt, 20)
	if d <= 0 || d > most {
		return most
	}

	return d
}

func jittered(d time.Duration) time.Duration { return d/2 + rand.N(d/2+1) }
