package app

import (
	"cmp"
	"context"
	"net/http"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/app/metrics"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/http/api/routeapi"
	"github.com/cqrsflow/cqrsflow/internal/http/trace"
)

// routeRequest is a request to a custom route. The route's handler gets an App that remembers the request.
type routeRequest struct {
	// actor is the principal that the route acts as. tenant is the tenant that the request has selected, if any.
	actor  principal.Principal
	tenant string
	trace  trace.Context
}

// routesConfig returns the API's configuration for the custom routes, and registers their metric.
func (p *Process) routesConfig() (routeapi.Config, error) {
	if len(p.Program.Routes) == 0 {
		return routeapi.Config{}, nil
	}

	requests := prometheus.NewHistogramVec(prometheus.HistogramOpts{
		Name:    "cqrsflow_route_request_seconds",
		Help:    "Duration of requests to custom routes, by route and status.",
		Buckets: metrics.DurationBuckets,
	}, []string{"route", "status"})
	cfg := routeapi.Config{
		Routes:  p.Program.Routes,
		Context: p.app.routeContext,
		Observe: func(pattern string, status int, took time.Duration) {
			requests.WithLabelValues(pattern, strconv.Itoa(status)).Observe(took.Seconds())
		},
	}
	return cfg, p.Register(requests)
}

// routeContext returns a context with an App that belongs to the request of ctx.
func (a *App) routeContext(ctx context.Context, traced trace.Context) context.Context {
	forRequest := *a
	forRequest.request = &routeRequest{actor: principal.FromContext(ctx), tenant: principal.Tenant(ctx), trace: traced}
	return context.WithValue(ctx, appKey{}, &forRequest)
}

// withActor adds the principal of the App's request to a context that has no principal. Otherwise, a handler that
// passes context.Background() would act as "service:app", which may do everything.
func (a *App) withActor(ctx context.Context) context.Context {
	if _, hasPrincipal := principal.Lookup(ctx); hasPrincipal || a.request == nil {
		return ctx
	}

	ctx = principal.WithTenant(ctx, cmp.Or(principal.Tenant(ctx), a.request.tenant))
	return principal.NewContext(ctx, a.request.actor)
}

// continueTrace links a command to the App's request, as the API does for the commands that it receives.
func (a *App) continueTrace(command *event.Command) {
	if a.request == nil {
		return
	}

	command.TraceParent = cmp.Or(command.TraceParent, a.request.trace.Parent)
	command.CorrelationID = cmp.Or(command.CorrelationID, a.request.trace.RequestID)
}

// isPublicRoute reports whether a request is for a public route that this process serves.
func (p *Process) isPublicRoute(r *http.Request) bool {
	backend, hasAPI := p.Backends[config.RoleAPI].(*api.API)
	return hasAPI && backend.IsPublicRoute(r)
}
