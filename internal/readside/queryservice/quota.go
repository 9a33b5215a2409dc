package queryservice

import (
	"context"
	"sync"

	"github.com/cqrsflow/cqrsflow/event/principal"
)

// callerQuota limits the concurrent reads of each caller. It is safe for concurrent use.
type callerQuota struct {
	limit int

	mu     sync.Mutex
	shares map[string]*share
}

// share has a slot for each running read of one caller. users counts both running and waiting reads.
type share struct {
	slots chan struct{}
	users int
}

func newCallerQuota(limit int) *callerQuota {
	return &callerQuota{limit: max(1, limit), shares: map[string]*share{}}
}

// acquire waits for one of the key's slots. The empty key has no limit.
func (q *callerQuota) acquire(ctx context.Context, key string) (release func(), err error) {
	if key == "" {
		return func() {}, nil
	}

	s := q.addUsers(key, 1)
	select {
	case s.slots <- struct{}{}:
		return func() {
			<-s.slots
			q.addUsers(key, -1)
		}, nil
	case <-ctx.Done():
		q.addUsers(key, -1)
		return nil, ctx.Err()
	}
}

func (q *callerQuota) addUsers(key string, n int) *share {
	q.mu.Lock()
	defer q.mu.Unlock()
	s := q.shares[key]
	if s == nil {
		s = &share{slots: make(chan struct{}, q.limit)}
		q.shares[key] = s
	}

	s.users += n
	if s.users == 0 {
		delete(q.shares, key)
	}

	return s
}

// exemptKey marks a context whose reads are not limited by quotas.
type exemptKey struct{}

// WithoutQuota returns a context whose reads may use all connections. It is for the reads of the application itself,
// which often serve many users.
func WithoutQuota(ctx context.Context) context.Context {
	return context.WithValue(ctx, exemptKey{}, true)
}

func isExemptFromQuota(ctx context.Context) bool { return ctx.Value(exemptKey{}) != nil }

// acquireQuota waits until the caller and the tenant are within their quotas. Anonymous callers share one quota. They
// have no limit if the application has no login, because all callers are anonymous then.
func (s *Service) acquireQuota(ctx context.Context) (release func(), err error) {
	tenant := principal.Tenant(ctx)
	caller := principal.FromContext(ctx)
	callerKey := tenant + "/" + caller.String()
	if caller.Kind == principal.Anonymous && !s.cfg.HasLogin {
		callerKey = ""
	}

	releaseCaller, err := s.callerReads.acquire(ctx, callerKey)
	if err != nil {
		return nil, err
	}

	releaseTenant, err := s.tenantReads.acquire(ctx, tenant)
	if err != nil {
		releaseCaller()
		return nil, err
	}

	return func() {
		releaseTenant()
		releaseCaller()
	}, nil
}
