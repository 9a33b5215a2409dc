package app

import (
	"cmp"
	"context"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/cqrsflow/cqrsflow/internal/base/metrics"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/http/routeapi"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/process"
)

// routeTraceKey is the key under which the context of a custom route contains the api.Trace of its request.
type routeTraceKey struct{}

// routesConfig returns the API's configuration for the custom routes, and registers their metric.
func (a *App) routesConfig(env *process.Env) (routeapi.Config, error) {
	if len(a.program.Routes) == 0 {
		return routeapi.Config{}, nil
	}

	requests := prometheus.NewHistogramVec(prometheus.HistogramOpts{
		Name:    "cqrsflow_route_request_seconds",
		Help:    "Duration of requests to custom routes, by route and status.",
		Buckets: metrics.DurationBuckets,
	}, []string{"route", "status"})
	cfg := routeapi.Config{
		Routes:  a.program.Routes,
		Context: a.routeContext,
		Observe: func(pattern string, status int, took time.Duration) {
			requests.WithLabelValues(pattern, strconv.Itoa(status)).Observe(took.Seconds())
		},
	}
	return cfg, env.Register(requests)
}

// routeContext adds the App and the request's trace to the context of a custom route.
func (a *App) routeContext(ctx context.Context, traced api.Trace) context.Context {
	return context.WithValue(a.newContext(ctx), routeTraceKey{}, traced)
}

// continueTrace links the command of a custom route to its request, as the API does for the commands that it receives.
func continueTrace(ctx context.Context, command *wire.Command) {
	traced, _ := ctx.Value(routeTraceKey{}).(api.Trace)
	command.TraceParent = cmp.Or(command.TraceParent, traced.Parent)
	command.CorrelationID = cmp.Or(command.CorrelationID, traced.RequestID)
}
