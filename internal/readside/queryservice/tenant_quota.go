package queryservice

import (
	"context"
	"slices"
	"sync"
)

// tenantQuota divides a number of slots among tenants. A tenant gets another slot only while it holds fewer slots than
// are free. Each tenant can therefore use half of the slots that the other tenants leave. If the limit were half of all
// slots, two tenants could take every slot. A tenantQuota is safe for concurrent use.
type tenantQuota struct {
	mu   sync.Mutex
	free int            // the number of unused slots
	used map[string]int // the number of slots that each tenant holds
	// waiting contains the requests in the order of their arrival.
	waiting []*slotRequest
}

// slotRequest is a tenant's request for one slot. granted is closed when the tenant gets the slot.
type slotRequest struct {
	tenant  string
	granted chan struct{}
}

func newTenantQuota(slots int) *tenantQuota {
	return &tenantQuota{free: max(1, slots), used: map[string]int{}}
}

// acquire waits for a slot. The empty tenant has no limit.
func (q *tenantQuota) acquire(ctx context.Context, tenant string) (release func(), err error) {
	if tenant == "" {
		return func() {}, nil
	}

	request := q.request(tenant)
	select {
	case <-request.granted:
		return func() { q.release(request) }, nil
	case <-ctx.Done():
		q.release(request)
		return nil, ctx.Err()
	}
}

// request creates a request for a slot. It grants the request at once if possible, and queues it otherwise.
func (q *tenantQuota) request(tenant string) *slotRequest {
	q.mu.Lock()
	defer q.mu.Unlock()
	r := &slotRequest{tenant: tenant, granted: make(chan struct{})}
	if !q.tryGrant(r) {
		q.waiting = append(q.waiting, r)
	}

	return r
}

// release withdraws a request that is still waiting, or frees the slot of a granted request. A freed slot goes to the
// first waiting request whose tenant is within its share.
func (q *tenantQuota) release(released *slotRequest) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if i := slices.Index(q.waiting, released); i >= 0 {
		q.waiting = slices.Delete(q.waiting, i, i+1)
		return
	}

	q.free++
	q.used[released.tenant]--
	if q.used[released.tenant] == 0 {
		delete(q.used, released.tenant)
	}

	remaining := q.waiting[:0]
	for _, next := range q.waiting {
		if !q.tryGrant(next) {
			remaining = append(remaining, next)
		}
	}

	clear(q.waiting[len(remaining):])
	q.waiting = remaining
}

// tryGrant grants a request if its tenant is within its share. The caller holds mu.
func (q *tenantQuota) tryGrant(r *slotRequest) bool {
	if q.used[r.tenant] >= q.free {
		return false
	}

	q.free--
	q.used[r.tenant]++
	close(r.granted)
	return true
}
