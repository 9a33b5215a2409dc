// Package backoff waits between attempts at an operation that fails.
package backoff

import (
	"context"
	"math/rand/v2"
	"time"
)

// Wait waits before the next attempt. The pause is minPause after attempt 0 and doubles with each further attempt, up
// to maxPause. Jitter shortens the pause randomly by up to half. If ctx ends first, Wait returns ctx.Err().
func Wait(ctx context.Context, minPause, maxPause time.Duration, attempt int) error {
	return Sleep(ctx, Pause(minPause, maxPause, attempt))
}

// Pause returns how long Wait would wait.
func Pause(minPause, maxPause time.Duration, attempt int) time.Duration {
	return jittered(pause(minPause, maxPause, attempt))
}

// Sleep waits for the duration d. If ctx ends first, it returns ctx.Err().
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

// pause returns the pause after an attempt, without jitter.
func pause(minPause, maxPause time.Duration, attempt int) time.Duration {
	const maxDoublings = 20
	d := minPause << min(attempt, maxDoublings)
	if d <= 0 || d > maxPause { // the shift can overflow
		return maxPause
	}

	return d
}

// jittered returns a random duration between d/2 and d.
func jittered(d time.Duration) time.Duration { return d/2 + rand.N(d/2+1) }

// Poll calls isDone, with a pause between the calls, until it returns true or an error. If ctx ends first, Poll returns
// ctx.Err().
func Poll(ctx context.Context, interval time.Duration, isDone func() (bool, error)) error {
	for {
		if done, err := isDone(); done || err != nil {
			return err
		}

		if err := Sleep(ctx, interval); err != nil {
			return err
		}
	}
}
