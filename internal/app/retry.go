package app

import (
	"context"
	"errors"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/process"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/topology"
)

// The pause between two attempts at a start step doubles from the minimum to the maximum.
const (
	minRetryPause = 250 * time.Millisecond
	maxRetryPause = 5 * time.Second
)

// retry calls a constructor of the start. While a dependency is unavailable, it repeats the call until the time in the
// setting "start_wait" has passed. In the meantime, /readyz shows the error. Errors that only a different configuration
// can fix are returned immediately.
func retry[T any](ctx context.Context, env *process.Env, construct func() (T, error)) (result T, err error) {
	err = retryStep(ctx, env, func() (err error) {
		result, err = construct()
		return err
	})
	return result, err
}

// retryStep is like retry, for a step without a result.
func retryStep(ctx context.Context, env *process.Env, step func() error) error {
	if err := ctx.Err(); err != nil {
		return err
	}

	deadline := time.Now().Add(env.Settings.Roles.StartWait)
	pause := minRetryPause
	lastMessage := ""
	for {
		err := step()
		timeIsLeft := time.Now().Add(pause).Before(deadline)
		if err == nil || !isTemporary(err) || !timeIsLeft {
			env.Ops.Starting("")
			return err
		}

		if message := err.Error(); message != lastMessage {
			env.Log.Warn("waiting", "until", deadline.UTC().Format(time.RFC3339), "error", err)
			lastMessage = message
			env.Ops.Starting(message)
		}

		if err := backoff.Sleep(ctx, pause); err != nil {
			return err
		}

		pause = min(2*pause, maxRetryPause)
	}
}

// isTemporary reports whether a retry may succeed. That is the case if servers or topics are missing. It is also the
// case if PostgreSQL is starting, stopping or recovering, or has no free connections, as during a rolling update.
func isTemporary(err error) bool {
	switch {
	case errors.Is(err, event.ErrUnavailable), errors.Is(err, topology.ErrNotApplied):
		return true
	case errors.Is(err, event.ErrConfig):
		return false
	default:
		return pg.IsUnreachable(err) || pg.IsTransient(pg.SQLState(err))
	}
}
