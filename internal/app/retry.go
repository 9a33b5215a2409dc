package app

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/http/ops"
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgerror"
	"github.com/cqrsflow/cqrsflow/topology"
)

// The pause between two attempts at a start step doubles from the minimum to the maximum.
const (
	minRetryPause = 250 * time.Millisecond
	maxRetryPause = 5 * time.Second
)

// retryStep runs a step of the start sequence. While a dependency is unavailable, it repeats the step until the timeout
// has passed. In the meantime, /readyz shows the error. Errors that only a different configuration can fix are returned
// immediately.
//
// opsServer is nil for the steps that start the embedded servers and the operations port. Those steps run only once.
func retryStep(
	ctx context.Context,
	step func(context.Context) error,
	timeout time.Duration,
	opsServer *ops.Server,
	log *slog.Logger,
) error {
	if opsServer == nil {
		return step(ctx)
	}

	deadline := time.Now().Add(timeout)
	pause := minRetryPause
	lastMessage := ""
	for {
		err := step(ctx)
		timeIsLeft := time.Now().Add(pause).Before(deadline)
		if err == nil || !isTemporary(err) || !timeIsLeft {
			opsServer.Starting("")
			return err
		}

		if message := err.Error(); message != lastMessage {
			log.Warn("waiting", "until", deadline.UTC().Format(time.RFC3339), "error", err)
			lastMessage = message
			opsServer.Starting(message)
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
		return pgerror.Unreachable(err) || pgerror.Transient(pgerror.Code(err))
	}
}
