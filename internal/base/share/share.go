// Package share divides a limited resource, so that no caller and no tenant can use all of it.
//
// The rule is the same for every resource: a caller or a tenant gets more only while it holds less than is free. Each
// can therefore use half of what the others leave. With a fixed limit of one half, two callers could take everything.
// A caller within a tenant can use a quarter, which leaves room for the tenant's other callers.
package share

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/cqrsflow/cqrsflow/event/principal"
)

// The reasons why TryAcquire fails.
var (
	// ErrFull means that too little of the resource is free.
	ErrFull = errors.New("the resource is in use")
	// ErrOverShare means that enough is free, but that the caller or the caller's tenant already has its share.
	ErrOverShare = errors.New("the caller or the tenant already has its share of the resource")
)

// Holder identifies who uses a resource. The limit of an empty field does not apply.
type Holder struct{ Caller, Tenant string }

// HolderOf returns the Holder for a principal that acts in a tenant, which may be empty.
func HolderOf(caller principal.Principal, tenant string) Holder {
	return Holder{Caller: caller.String(), Tenant: tenant}
}

// Pool is a weighted semaphore that applies the rule of the package. It is safe for concurrent use.
type Pool struct {
	mu   sync.Mutex
	free int64
	// byCaller and byTenant contain the amounts in use, and no zeros. The ID of a user is unique only within a tenant,
	// so the key of a caller includes the tenant.
	byCaller map[Holder]int64
	byTenant map[string]int64
	// waiting contains the requests in the order of their arrival.
	waiting []*request
}

// request is a request for an amount. granted is closed when the holder gets the amount.
type request struct {
	holder  Holder
	amount  int64
	granted chan struct{}
}

// NewPool returns a Pool with the given capacity, but at least 1.
func NewPool(capacity int64) *Pool {
	return &Pool{free: max(1, capacity), byCaller: map[Holder]int64{}, byTenant: map[string]int64{}}
}

// TryAcquire takes an amount without waiting. The error is ErrFull or ErrOverShare. Call release exactly once.
func (p *Pool) TryAcquire(holder Holder, amount int64) (release func(), err error) {
	r := &request{holder: holder, amount: amount, granted: make(chan struct{})}
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.grant(r); err != nil {
		return nil, err
	}

	return func() { p.release(r) }, nil
}

// Acquire waits for an amount. The error is that of ctx. Call release exactly once.
func (p *Pool) Acquire(ctx context.Context, holder Holder, amount int64) (release func(), err error) {
	r := &request{holder: holder, amount: amount, granted: make(chan struct{})}
	p.grantOrQueue(r)
	select {
	case <-r.granted:
		return func() { p.release(r) }, nil
	case <-ctx.Done():
		p.release(r)
		return nil, ctx.Err()
	}
}

func (p *Pool) grantOrQueue(r *request) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.grant(r) != nil {
		p.waiting = append(p.waiting, r)
	}
}

// release withdraws a request that is still waiting, or frees the amount of a granted request. A freed amount goes to
// the first waiting requests that are within their shares.
func (p *Pool) release(released *request) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if i := slices.Index(p.waiting, released); i >= 0 {
		p.waiting = slices.Delete(p.waiting, i, i+1)
		return
	}

	p.use(released.holder, -released.amount)

	remaining := p.waiting[:0]
	for _, next := range p.waiting {
		if p.grant(next) != nil {
			remaining = append(remaining, next)
		}
	}

	clear(p.waiting[len(remaining):])
	p.waiting = remaining
}

// memberWeight is how often the amount of a caller within a tenant counts. One part in use against three free parts is
// a quarter.
const memberWeight = 3

// grant grants a request, or returns the reason why it cannot. The caller holds mu.
func (p *Pool) grant(r *request) error {
	ofCaller := p.byCaller[r.holder]
	if r.holder.Tenant != "" {
		ofCaller *= memberWeight
	}

	switch {
	case r.amount > p.free:
		return ErrFull
	case r.holder.Caller != "" && ofCaller >= p.free:
		return ErrOverShare
	case r.holder.Tenant != "" && p.byTenant[r.holder.Tenant] >= p.free:
		return ErrOverShare
	}

	p.use(r.holder, r.amount)
	close(r.granted)
	return nil
}

// use changes the amount that a holder uses. The caller holds mu.
func (p *Pool) use(holder Holder, delta int64) {
	p.free -= delta
	add(p.byCaller, holder, delta)
	add(p.byTenant, holder.Tenant, delta)
}

func add[K comparable](amounts map[K]int64, key K, delta int64) {
	amounts[key] += delta
	if amounts[key] == 0 {
		delete(amounts, key)
	}
}
