package app

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/http/ops"
)

// readinessInterval is how often readiness is checked by a caller that waits for it.
const readinessInterval = 25 * time.Millisecond

// Finishing is the name prefix of readiness checks that pass only after the Ready phase. AwaitReady ignores these
// checks, because it would otherwise wait forever.
const Finishing = "after the start: "

// afterStart runs Options.Started or, if that is nil, the steps of the Ready phase.
func (p *Process) afterStart(ctx context.Context) error {
	if p.Started != nil {
		return p.Started(ctx, p)
	}

	if len(p.steps[Ready]) == 0 {
		return nil
	}

	return p.AwaitReady(ctx, func(int64, int64) {})
}

// AwaitReady blocks until every component that the process needs is ready, and then runs the steps of the Ready phase.
// While it waits, it calls progress with the number of records that the projections have processed, and their total.
func (p *Process) AwaitReady(ctx context.Context, progress func(done, total int64)) error {
	isPending := func(part ops.Part) bool {
		return !part.Ready && !part.Waiting && !strings.HasPrefix(part.Name, Finishing)
	}
	for slices.ContainsFunc(p.Ops.Readiness().Parts, isPending) {
		progress(p.consumers.Progress())
		if err := backoff.Sleep(ctx, readinessInterval); err != nil {
			return err
		}
	}

	for _, step := range p.steps[Ready] {
		if err := step(ctx); err != nil {
			return err
		}
	}

	return nil
}
