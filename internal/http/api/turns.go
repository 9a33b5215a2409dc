package api

import (
	"context"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/cqrsflow/cqrsflow/event/principal"
)

// turns limits the live queries that are run again at the same time. Callers and tenants take turns, so that one with
// many slow queries does not hold up the others. It is safe for concurrent use.
type turns struct {
	all     *semaphore.Weighted
	tenants *tenantQuota
	// callers limits each caller without a tenant. members limits each caller within a tenant, to half of the tenant's
	// largest share.
	callers, members *quota
}

// maxRest limits the pause after a turn.
const maxRest = time.Second

func newTurns(n int) *turns {
	return &turns{
		all:     semaphore.NewWeighted(int64(max(1, n))),
		tenants: newTenantQuota(n),
		callers: newQuota(n - 1),
		members: newQuota(n / 4),
	}
}

// take waits for a turn of the principal in ctx. end passes it on after as long again as it was used, so that live
// queries leave time to the rest of the system, however many are due.
func (t *turns) take(ctx context.Context) (end func(), err error) {
	tenant := principal.Tenant(ctx)
	callers := t.callers
	if tenant != "" {
		callers = t.members
	}

	releaseCaller, err := callers.acquire(ctx, tenant+"/"+principal.FromContext(ctx).String())
	if err != nil {
		return nil, err
	}

	releaseTenant, err := t.tenants.acquire(ctx, tenant)
	if err != nil {
		releaseCaller()
		return nil, err
	}

	if err := t.all.Acquire(ctx, 1); err != nil {
		releaseTenant()
		releaseCaller()
		return nil, err
	}

	began := time.Now()
	return func() {
		time.AfterFunc(min(time.Since(began), maxRest), func() {
			t.all.Release(1)
			releaseTenant()
			releaseCaller()
		})
	}, nil
}
