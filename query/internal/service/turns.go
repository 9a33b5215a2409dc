package service

import (
	"context"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/base/share"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// Turns limits the live queries that are run again at the same time. A turn is the permission for one run. Each caller
// and each tenant gets only a share of the turns, so that a caller with many slow queries does not hold up the others.
// It is safe for concurrent use.
type Turns struct {
	// all limits the total number of turns.
	all *semaphore.Weighted
	// tenants divides the turns among the tenants.
	tenants *share.Pool
	// callers limits each caller without a tenant to all turns but one.
	callers *callerQuota
	// members limits each caller within a tenant to a quarter of the turns, which is half of a tenant's largest share.
	members *callerQuota
}

// maxRest limits the pause after a turn.
const maxRest = time.Second

// NewTurns returns Turns for n concurrent runs, but at least one.
func NewTurns(n int) *Turns {
	return &Turns{
		all:     semaphore.NewWeighted(int64(max(1, n))),
		tenants: share.NewPool(int64(n)),
		callers: newCallerQuota(n - 1),
		members: newCallerQuota(n / 4),
	}
}

// Take waits for a turn of the principal in ctx. Call the returned function to end the turn. The turn then stays unused
// for as long as it was in use, up to maxRest. That leaves time for the rest of the system, no matter how many live
// queries are due.
func (t *Turns) Take(ctx context.Context) (end func(), err error) {
	tenant := principal.Tenant(ctx)
	callers := t.callers
	if tenant != "" {
		callers = t.members
	}

	release, err := acquireAll(
		func() (func(), error) { return callers.acquire(ctx, quotaKey(ctx)) },
		func() (func(), error) { return acquireTenantShare(ctx, t.tenants) },
	)
	if err != nil {
		return nil, err
	}

	if err := t.all.Acquire(ctx, 1); err != nil {
		release()
		return nil, err
	}

	began := time.Now()
	return func() {
		time.AfterFunc(min(time.Since(began), maxRest), func() {
			t.all.Release(1)
			release()
		})
	}, nil
}

// HasLiveQueries reports whether changes of read models can be watched.
func (s *Service) HasLiveQueries() bool { return s.cfg.Watch != nil }

// Watch returns the current positions of a read model, and a channel that is closed when the read model advances. Call
// it only if HasLiveQueries is true.
func (s *Service) Watch(model readstore.Model) (at []event.Position, moved <-chan struct{}) {
	return s.cfg.Watch(model)
}

// Turns returns the turns that all live queries share.
func (s *Service) Turns() *Turns { return s.turns }
