package api

import (
	"context"
	"sync"
)

// quota limits the concurrent reads of each caller. It is safe for concurrent use.
type quota struct {
	limit int

	mu     sync.Mutex
	shares map[string]*share
}

// share has a slot for each running read. users also counts the waiting ones.
type share struct {
	slots chan struct{}
	users int
}

// limitReads gives each caller a quarter of the connections, and each tenant half of those that other tenants leave.
func (a *API) limitReads() {
	a.callerReads = newQuota(a.cfg.Connections / 4)
	a.tenantReads = newTenantQuota(a.cfg.Connections)
}

func newQuota(limit int) *quota {
	return &quota{limit: max(1, limit), shares: map[string]*share{}}
}

// acquire waits for one of the key's slots. The empty key has no limit.
func (q *quota) acquire(ctx context.Context, key string) (release func(), err error) {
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

func (q *quota) addUsers(key string, n int) *share {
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
