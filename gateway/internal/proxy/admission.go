package proxy

import (
	"context"
	"errors"
	"net/netip"
	"sync"

	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/http/httpserver"
)

// admission limits how many requests to a backend are in progress. Once all admission are taken, somebody must go: of
// the newcomer and all others, the one whose caller and network have the most admission (longest queue drop, as
// switches share their buffers). So whoever has few admission always gets one, however many accounts or addresses
// somebody else uses.
type admission struct {
	most  int
	mu    sync.Mutex
	taken map[*slot]struct{}
}

// slot is the slot of one request. It must be left.
type slot struct {
	of *admission
	// caller and network share the concurrency limit. Both are zero if callers are not distinguished.
	caller  string
	network netip.Addr
	// changes is set if the request may change something. Others go first.
	changes bool
	// end cancels the request.
	end context.CancelFunc
}

// Reasons why a request got no place.
var (
	errFull  = errors.New("the backend has its maximum of requests in progress")
	errShare = errors.New("the backend has its maximum of requests in progress, and no caller has more of them")
)

func newAdmission(most int) *admission { return &admission{most: most, taken: map[*slot]struct{}{}} }

// enter takes a place. If all are taken, that ends another request, or fails.
func (ps *admission) enter(p *slot) error {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if len(ps.taken) >= ps.most {
		out, held := ps.greediest(p)
		switch {
		case out == p && held > 1 && p.caller != "":
			return errShare
		case out == p:
			return errFull
		}

		out.end()
		delete(ps.taken, out)
	}

	p.of = ps
	ps.taken[p] = struct{}{}
	return nil
}

// greediest returns the request that must go so that p gets its place, or p, and how many requests p's caller has with
// this one.
func (ps *admission) greediest(p *slot) (out *slot, held int) {
	callers := map[string]int{p.caller: 1}
	networks := map[netip.Addr]int{p.network: 1}
	for other := range ps.taken {
		callers[other.caller]++
		networks[other.network]++
	}

	out = p
	most := 2*(callers[p.caller]+networks[p.network]) + 1
	for other := range ps.taken {
		n := 2 * (callers[other.caller] + networks[other.network])
		if !other.changes {
			n++
		}
		if n > most {
			out, most = other, n
		}
	}

	return out, callers[p.caller]
}

func (p *slot) leave() {
	p.of.mu.Lock()
	defer p.of.mu.Unlock()
	delete(p.of.taken, p)
}

// enter takes a place at a backend for the request. Its error is a problem.
func (g *Gateway) enter(c *call, b *backend) (*slot, error) {
	p := &slot{changes: !safe(c.r.Method), end: c.cancel}
	if !g.cfg.Unguarded {
		p.caller = c.whose()
		p.network = httpserver.Network(c.source)
	}

	limit := b.inFlight
	if c.mayWait() {
		limit = b.waiting
	}

	err := limit.enter(p)
	if errors.Is(err, errShare) {
		return nil, limited().With("Retry-After", "1").Because(err)
	}
	if err != nil {
		return nil, unavailable().Because(err)
	}

	return p, nil
}

// mayWait reports whether the backend may wait before it answers: for the outcome of a command, or for as long as a
// query asks for. Such requests have a concurrency limit of their own, because they take for up to a minute.
func (c *call) mayWait() bool {
	return c.route.Waits && (!safe(c.r.Method) || len(c.r.Header["Cqrs-After"]) > 0 || len(c.r.Header["Prefer"]) > 0)
}

// whose returns a name for the caller: the principal, or the address if the caller is anonymous.
func (c *call) whose() string {
	if c.caller.Kind == principal.Anonymous {
		return c.from()
	}

	return c.caller.OutsideTenant().String()
}

func (c *call) from() string { return "address " + httpserver.Network(c.source).String() }
