package api

import (
	"context"
	"sync"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
)

// maxTenantWaits limits the queries of one tenant that wait for a position. Each of them is woken whenever a checkpoint
// is read, and a position that is never reached keeps it for up to MaxWait.
const maxTenantWaits = 1000

// tenantWaits counts the waiting queries of each tenant. The zero value is valid. It is safe for concurrent use.
type tenantWaits struct {
	mu     sync.Mutex
	counts map[string]int
}

// add changes a tenant's count, and returns the new one.
func (w *tenantWaits) add(tenant string, n int) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.counts == nil {
		w.counts = map[string]int{}
	}

	count := w.counts[tenant] + n
	w.counts[tenant] = count
	if count == 0 {
		delete(w.counts, tenant)
	}

	return count
}

// waitForPositions waits until a read model has applied the positions. Above its tenant's limit, a query waits only
// for minWait. It is not refused, because then one user could make the reads of a whole tenant fail. Live queries have
// limits of their own, and the program's reads have none.
func (a *API) waitForPositions(
	c *call, progress Progress, after []event.Position, timeout time.Duration,
) ([]event.Position, error) {
	ctx := c.r.Context()
	tenant := principal.Tenant(ctx)
	if tenant != "" && len(after) > 0 && c.live == nil && ctx.Value(admitted{}) == nil {
		if a.waits.add(tenant, 1) > maxTenantWaits {
			timeout = minWait
		}
		defer a.waits.add(tenant, -1)
	}

	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return progress.Wait(ctx, after)
}
