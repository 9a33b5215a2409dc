package versioncheck

import (
	"context"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
)

const (
	// clockPause lets a clock with whole seconds advance.
	clockPause = 1100 * time.Millisecond
	// Go iterates over a map with two keys in the same order seven times out of eight, so few repetitions would miss a
	// dependency on that order.
	maxRepetitions = 200
	repetitionTime = 2 * time.Second
)

// repeat looks for results that depend on a clock or on chance. It calls isSame, which computes them again, until that
// returns false or has been called often enough. It returns the last result of isSame.
func repeat(ctx context.Context, isSame func() (bool, error)) (bool, error) {
	if err := backoff.Sleep(ctx, clockPause); err != nil {
		return false, err
	}

	began := time.Now()
	for range maxRepetitions {
		if same, err := isSame(); err != nil || !same {
			return false, err
		}

		if time.Since(began) > repetitionTime {
			break
		}
	}

	return true, nil
}
