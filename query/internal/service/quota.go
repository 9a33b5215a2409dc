package service

import (
	"context"
	"slices"
	"sync"

	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/base/share"
)

// callerQuota limits the concurrent reads of each caller. It is safe for concurrent use.
type callerQuota struct {
	limit int // the number of concurrent reads per caller

	mu     sync.Mutex
	shares map[string]*callerSlots // by caller; only for callers with running or waiting reads
}

// callerSlots is the quota of one caller.
type callerSlots struct {
	slots chan struct{} // contains one element for each running read
	reads int           // the number of running and waiting reads
}

func newCallerQuota(limit int) *callerQuota {
	return &callerQuota{limit: max(1, limit), shares: map[string]*callerSlots{}}
}

// acquire waits for a free slot of the caller that the key identifies. The empty key has no limit.
func (q *callerQuota) acquire(ctx context.Context, key string) (release func(), err error) {
	if key == "" {
		return func() {}, nil
	}

	callerShare := q.addReads(key, 1)
	select {
	case callerShare.slots <- struct{}{}:
		return func() {
			<-callerShare.slots
			q.addReads(key, -1)
		}, nil
	case <-ctx.Done():
		q.addReads(key, -1)
		return nil, ctx.Err()
	}
}

// addReads changes the number of a caller's reads, and returns the caller's share. It creates the share for the first
// read, and removes it after the last read.
func (q *callerQuota) addReads(key string, delta int) *callerSlots {
	q.mu.Lock()
	defer q.mu.Unlock()
	callerShare := q.shares[key]
	if callerShare == nil {
		callerShare = &callerSlots{slots: make(chan struct{}, q.limit)}
		q.shares[key] = callerShare
	}

	callerShare.reads += delta
	if callerShare.reads == 0 {
		delete(q.shares, key)
	}

	return callerShare
}

// acquireQuota waits until the caller and the tenant are within their quotas. Anonymous callers share one quota. They
// have no limit if the application has no login, because all callers are anonymous then.
//
// A query can wait behind those of its caller, of its tenant, and of its read model. It joins each queue only when it
// has passed the previous one, so that a caller's own flood gets nobody else refused.
func (s *Service) acquireQuota(ctx context.Context, model string) (release func(), err error) {
	callerKey := quotaKey(ctx)
	if principal.FromContext(ctx).Kind == principal.Anonymous && !s.cfg.HasLogin {
		callerKey = ""
	}

	tenant := principal.Tenant(ctx)
	return acquireAll(
		func() (func(), error) { return s.callerQueues.enter(callerKey) },
		func() (func(), error) { return s.callerReads.acquire(ctx, callerKey) },
		func() (func(), error) { return s.tenantQueues.enter(tenant) },
		func() (func(), error) { return acquireTenantShare(ctx, s.tenantReads) },
		func() (func(), error) { return s.modelQueues.enter(model) },
	)
}

// quotaKey identifies the caller in a callerQuota. Anonymous callers have one key for all tenants, because they could
// otherwise get more quotas by selecting more tenants in a public query.
func quotaKey(ctx context.Context) string {
	caller := principal.FromContext(ctx)
	if caller.Kind == principal.Anonymous {
		return caller.String()
	}

	return principal.Tenant(ctx) + "/" + caller.String()
}

// acquireTenantShare waits for one slot within the share that the tenant in ctx has of a pool. The empty tenant has no
// limit.
func acquireTenantShare(ctx context.Context, pool *share.Pool) (release func(), err error) {
	tenant := principal.Tenant(ctx)
	if tenant == "" {
		return func() {}, nil
	}

	return pool.Acquire(ctx, share.Holder{Tenant: tenant}, 1)
}

// acquireAll takes the steps in order. If one fails, it releases the earlier ones.
func acquireAll(steps ...func() (release func(), err error)) (releaseAll func(), err error) {
	releases := make([]func(), 0, len(steps))
	releaseAll = func() {
		for _, release := range slices.Backward(releases) {
			release()
		}
	}
	for _, step := range steps {
		release, err := step()
		if err != nil {
			releaseAll()
			return nil, err
		}

		releases = append(releases, release)
	}

	return releaseAll, nil
}
