package proxy

import (
	"context"
	"errors"
	"net/netip"
	"sync"

	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// admission limits the number of requests to a backend that are in progress. Each request holds one slot.
//
// When all slots are taken, admission drops the request whose caller and network hold the most slots. This may be the
// new request. A caller with few requests therefore always gets a slot, even if an attacker uses many accounts or
// addresses. Network switches share their buffers in the same way ("longest queue drop").
type admission struct {
	capacity int
	mu       sync.Mutex
	taken    map[*slot]struct{}
}

// slot is one request's share of the concurrency limit. It must be released.
type slot struct {
	owner *admission
	// caller and network identify the sender, so that the slots can be shared fairly. Both are zero if callers are not
	// distinguished.
	caller  string
	network netip.Addr
	// mutating is true if the request may change something. In a tie, a read-only request is dropped first.
	mutating bool
	// cancel cancels the request.
	cancel context.CancelFunc
}

// Reasons why a request got no slot.
var (
	// errFull means that the backend is overloaded, and that the caller is not the cause.
	errFull = errors.New("the backend has its maximum of requests in progress")
	// errOverShare means that the caller already holds more than a fair share of the slots.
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

// chooseVictim returns the request to drop, which may be newcomer itself. held is the number of requests
// from the same caller as the new request, including the new request.
func (a *admission) chooseVictim(newcomer *slot) (victim *slot, held int) {
	callers := map[string]int{newcomer.caller: 1}
	networks := map[netip.Addr]int{newcomer.network: 1}
	for other := range a.taken {
		callers[other.caller]++
		networks[other.network]++
	}

	victim = newcomer
	// The request with the highest score is dropped. Each slot of its caller and of its network counts two points.
	// One extra point breaks ties, so that the new request or a read-only request is dropped before a running write.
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

// acquireSlot takes a slot at a backend for the request. The error is a *api.Problem for the client.
func (g *Gateway) acquireSlot(call *call, b *backend) (*slot, error) {
	requestSlot := &slot{mutating: !isSafeMethod(call.r.Method), cancel: call.cancel}
	if !g.cfg.Unguarded {
		requestSlot.caller = call.callerKey()
		requestSlot.network = api.Network(call.source)
	}

	limit := b.inFlight
	if call.mayWait() {
		limit = b.waiting
	}

	err := limit.acquire(requestSlot)
	if errors.Is(err, errOverShare) {
		return nil, rateLimited().With("Retry-After", "1").Because(err)
	}
	if err != nil {
		return nil, api.Unavailable("Too many requests are in progress; nothing was changed.").Because(err)
	}

	return requestSlot, nil
}

// mayWait reports whether the backend may wait before it responds, either for the outcome of a command or for a
// read model to catch up. Such requests have a separate concurrency limit, because they can take up to a minute.
func (c *call) mayWait() bool {
	hasWaitHeader := len(c.r.Header["Cqrs-After"]) > 0 || len(c.r.Header["Prefer"]) > 0
	return c.route.Waits && (!isSafeMethod(c.r.Method) || hasWaitHeader)
}

// callerKey identifies the caller: by the principal, or by the address if the caller is anonymous.
func (c *call) callerKey() string {
	if c.caller.Kind == principal.Anonymous {
		return c.addressKey()
	}

	return c.caller.OutsideTenant().String()
}

// addressKey identifies the client's network.
func (c *call) addressKey() string { return "address " + api.Network(c.source).String() }
