package service

import (
	"context"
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
func (s *Service) acquireQuota(ctx context.Context) (release func(), err error) {
	callerKey := quotaKey(ctx)
	if principal.FromContext(ctx).Kind == principal.Anonymous && !s.cfg.HasLogin {
		callerKey = ""
	}

	return acquireShares(ctx, s.callerReads, callerKey, s.tenantReads)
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

// acquireShares waits for one slot within the quota of a caller, and then for one within the share that the tenant in
// ctx has of a pool. The empty tenant has no limit.
func acquireShares(ctx context.Context, callers *callerQuota, key string, pool *share.Pool) (func(), error) {
	tenant := principal.Tenant(ctx)
	releaseCaller, err := callers.acquire(ctx, key)
	if err != nil || tenant == "" {
		return releaseCaller, err
	}

	releaseTenant, err := pool.Acquire(ctx, share.Holder{Tenant: tenant}, 1)
	if err != nil {
		releaseCaller()
		return nil, err
	}

	return func() {
		releaseTenant()
		releaseCaller()
	}, nil
}
