package app

import (
	"context"
	"errors"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgerror"
	"github.com/cqrsflow/cqrsflow/topology"
)

// The time between two attempts at a start step.
const (
	firstRetry = 250 * time.Millisecond
	lastRetry  = 5 * time.Second
)

// await runs a start step, and repeats it for up to start_wait while something that it needs is unavailable. Meanwhile,
// /readyz shows the error. Errors that only another configuration can correct are returned immediately.
func (p *Process) await(ctx context.Context, step func(context.Context) error) error {
	if p.Ops == nil { // the servers, or the operations port itself
		return step(ctx)
	}

	deadline := time.Now().Add(p.Settings.Roles.StartWait)
	said, pause := "", firstRetry
	for {
		err := step(ctx)
		if err == nil || !mayCome(err) || !time.Now().Add(pause).Before(deadline) {
			p.Ops.Starting("")
			return err
		}

		if why := err.Error(); why != said {
			p.Log.Warn("waiting", "until", deadline.UTC().Format(time.RFC3339), "error", err)
			said = why
			p.Ops.Starting(why)
		}

		if err := backoff.Sleep(ctx, pause); err != nil {
			return err
		}

		pause = min(2*pause, lastRetry)
	}
}

// mayCome reports whether a retry may succeed. Besides missing servers and topics, that includes a PostgreSQL that
// temporarily accepts no connections, because it is starting, stopping or recovering, or has none left, as during a
// rolling update.
func mayCome(err error) bool {
	switch {
	case errors.Is(err, event.ErrUnavailable), errors.Is(err, topology.ErrNotApplied):
		return true
	case errors.Is(err, event.ErrConfig):
		return false
	}

	return pgerror.Unreachable(err) || pgerror.Passing(pgerror.Code(err))
}
