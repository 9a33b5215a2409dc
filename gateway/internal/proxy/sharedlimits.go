package proxy

import (
	"context"
	"slices"

	"github.com/cqrsflow/cqrsflow/gateway/internal/limit"
)

// SharedCounters counts requests across all gateways. *counters.Store implements it.
type SharedCounters interface {
	// Take is like limit.Limiter.Take. ok is false if the requests cannot be counted at present.
	Take(ctx context.Context, key string, l limit.Limit, n int) (_ limit.Decision, ok bool)
}

// takeShared counts n requests that the local limit has allowed against the shared limit, and returns the stricter of
// the two decisions. If the shared counters are unavailable, the local decision applies.
func (g *Gateway) takeShared(
	ctx context.Context, key string, l limit.Limit, n int, local limit.Decision,
) limit.Decision {
	shared, ok := g.cfg.Counters.Take(ctx, key, l, n)
	switch {
	case !ok:
		return local
	case !shared.Allowed:
		g.cfg.Limiter.Block(key, n, shared.Reset)
		return shared
	case shared.Remaining < local.Remaining:
		return shared
	}

	return local
}

// localLimitsFirst moves the shared limits to the end, so that a request which a local limit rejects is not counted in
// PostgreSQL.
func localLimitsFirst(limits []RouteLimit) []RouteLimit {
	var local, shared []RouteLimit
	for _, l := range limits {
		if l.Shared {
			shared = append(shared, l)
		} else {
			local = append(local, l)
		}
	}

	return append(local, shared...)
}

// SharedLimits returns the sorted names of the shared limits that the table's routes use.
func (t Table) SharedLimits() []string {
	var names []string
	for _, rt := range t.Routes {
		for _, l := range rt.Limits {
			if l.Shared {
				names = append(names, l.Name)
			}
		}
	}

	slices.Sort(names)
	return slices.Compact(names)
}
