package proxy

import (
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/cqrsflow/cqrsflow/gateway/internal/limit"
)

// checkLimits counts the request against its route's limits. If byPrincipal is false, it uses the limits by address and
// by route, which are checked before the expensive authentication. Otherwise, it uses the limits by principal.
func (g *Gateway) checkLimits(call *call, w http.ResponseWriter, byPrincipal bool) error {
	if g.cfg.Limiter == nil {
		return nil
	}

	for i := range call.route.Limits {
		l := &call.route.Limits[i]
		if (l.By == ByPrincipal) != byPrincipal {
			continue
		}

		if err := g.take(call, l, w.Header(), 1); err != nil {
			return err
		}
	}

	return nil
}

// take counts n requests against a limit, and reports the result in the header.
func (g *Gateway) take(call *call, routeLimit *RouteLimit, header http.Header, n int) error {
	key := call.limitKey(routeLimit)
	decision, err := g.cfg.Limiter.Take(key, routeLimit.Limit, n)
	if err != nil {
		return unavailable().Because(fmt.Errorf("count against the limit %s: %w", routeLimit.Name, err))
	}

	if decision.Allowed && routeLimit.Shared && g.cfg.Counters != nil {
		decision = g.takeShared(call.r.Context(), key, routeLimit.Limit, n, decision)
	}

	setLimitHeaders(header, routeLimit, decision)
	if !decision.Allowed {
		return rateLimited().With("Retry-After", strconv.FormatInt(max(1, seconds(decision.Reset)), 10))
	}

	return nil
}

// limitKey returns the key that a limit is counted for. The key includes the window, because a routes file may define a
// limit with the same name as a built-in limit, but another window. If both shared a key, they would keep resetting
// each other's count.
func (c *call) limitKey(l *RouteLimit) string {
	name := l.Name + " " + l.Window.String() + " "
	switch l.By {
	case ByRoute:
		return name + "route " + c.route.Path
	case ByAddress:
		return name + c.addressKey()
	}

	return name + c.callerKey()
}

// setLimitHeaders adds the headers that draft-ietf-httpapi-ratelimit-headers defines. In them, q is the quota, w is the
// window in seconds, r is the number of remaining requests, and t is the number of seconds until the reset.
func setLimitHeaders(h http.Header, l *RouteLimit, d limit.Decision) {
	h.Add("RateLimit-Policy", fmt.Sprintf("%q;q=%d;w=%d", l.Name, d.Limit, max(1, seconds(l.Window))))
	h.Add("RateLimit", fmt.Sprintf("%q;r=%d;t=%d", l.Name, max(0, d.Remaining), seconds(d.Reset)))
}

// seconds converts a duration to whole seconds, rounding up.
func seconds(d time.Duration) int64 { return int64((max(0, d) + time.Second - 1) / time.Second) }
