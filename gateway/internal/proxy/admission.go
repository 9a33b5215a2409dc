package proxy

import (
	"context"
	"errors"
	"net/netip"
	"sync"

	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/http/httpserver"
)

// admission limits the number of requests to a backend that are in progress. When all slots are taken, one request is
// dropped, which may be the new request: the request whose caller and network hold the most slots. Network switches
// share their buffers in the same way (longest queue drop). A caller with few requests therefore always gets a slot,
// however many users or addresses another caller has.
type admission struct {
	capacity int
	mu       sync.Mutex
	taken    map[*slot]struct{}
}

// slot is one request's share of the concurrency limit. It must be released.
type slot struct {
	owner *admission
	// caller and network share the concurrency limit. Both are zero if callers are not distinguished.
	caller  string
	network netip.Addr
	// mutating is true if the request may change something. In a tie, a read-only request is dropped first.
	mutating bool
	// cancel cancels the request.
	cancel context.CancelFunc
}

// Reasons why a request got no slot.
var (
	errFull      = errors.New("the backend has its maximum of requests in progress")
	errOverShare = errors.New("the backend has its maximum of requests in progress, and no caller has more of them")
)

func newAdmission(capacity int) *admission {
	return &admission{capacity: capacity, taken: map[*slot]struct{}{}}
}

// acquire takes a slot. If all slots are taken, it either cancels another request or returns an error.
func (a *admission) acquire(s *slot) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.taken) >= a.capacity {
		victim, held := a.chooseVictim(s)
		switch {
		case victim == s && held > 1 && s.caller != "":
			return errOverShare
		case victim == s:
			return errFull
		}

		victim.cancel()
		delete(a.taken, victim)
	}

	s.owner = a
	a.taken[s] = struct{}{}
	return nil
}

// chooseVictim returns the request to drop, which may be newcomer itself. held is the number of requests of newcomer's
// caller, including newcomer.
func (a *admission) chooseVictim(newcomer *slot) (victim *slot, held int) {
	callers := map[string]int{newcomer.caller: 1}
	networks := map[netip.Addr]int{newcomer.network: 1}
	for other := range a.taken {
		callers[other.caller]++
		networks[other.network]++
	}

	victim = newcomer
	// The score is twice the number of slots, plus one to break ties. Only a read-only request or the newcomer gets the
	// extra point.
	highest := 2*(callers[newcomer.caller]+networks[newcomer.network]) + 1
	for other := range a.taken {
		score := 2 * (callers[other.caller] + networks[other.network])
		if !other.mutating {
			score++
		}
		if score > highest {
			victim, highest = other, score
		}
	}

	return victim, callers[newcomer.caller]
}

// release frees the slot. It may be called more than once.
func (s *slot) release() {
	s.owner.mu.Lock()
	defer s.owner.mu.Unlock()
	delete(s.owner.taken, s)
}

// acquireSlot takes a slot at a backend for the request. Its error is a problem.
func (g *Gateway) acquireSlot(c *call, b *backend) (*slot, error) {
	s := &slot{mutating: !isSafeMethod(c.r.Method), cancel: c.cancel}
	if !g.cfg.Unguarded {
		s.caller = c.callerKey()
		s.network = httpserver.Network(c.source)
	}

	limit := b.inFlight
	if c.mayWait() {
		limit = b.waiting
	}

	err := limit.acquire(s)
	if errors.Is(err, errOverShare) {
		return nil, rateLimited().With("Retry-After", "1").Because(err)
	}
	if err != nil {
		return nil, unavailable().Because(err)
	}

	return s, nil
}

// mayWait reports whether the backend may wait before it responds, either for the outcome of a command or because a
// query requests it. Such requests have a separate concurrency limit, because they can take up to a minute.
func (c *call) mayWait() bool {
	return c.route.Waits &&
		(!isSafeMethod(c.r.Method) || len(c.r.Header["Cqrs-After"]) > 0 || len(c.r.Header["Prefer"]) > 0)
}

// callerKey identifies the caller: by the principal, or by the address if the caller is anonymous.
func (c *call) callerKey() string {
	if c.caller.Kind == principal.Anonymous {
		return c.addressKey()
	}

	return c.caller.OutsideTenant().String()
}

// addressKey identifies the client's network.
func (c *call) addressKey() string { return "address " + httpserver.Network(c.source).String() }
