package proxy

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"time"

	"github.com/klauspost/compress/gzhttp"
	oteltrace "go.opentelemetry.io/otel/trace"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/gateway/internal/limit"
	"github.com/cqrsflow/cqrsflow/internal/access/authn"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/http/httpserver"
	"github.com/cqrsflow/cqrsflow/internal/http/sse"
)

// Config configures a Gateway.
type Config struct {
	// Table contains the routes, and the backends on other hosts. A route to an unknown backend is an error, except for
	// built-in routes (see Defaults), which are left out.
	Table Table
	// Backends are added to the table's backends. They replace backends with the same name.
	Backends []Backend
	// Authenticator identifies callers. It is required, unless the gateway is Unguarded.
	Authenticator authn.Authenticator
	// Unguarded treats every route as open. The backends then enforce all permissions.
	Unguarded bool
	// Limiter counts requests. If it is nil, there are no limits.
	Limiter *limit.Limiter
	// Counters counts the requests of shared limits. If it is nil, they are only counted by Limiter.
	Counters SharedCounters
	// Streams limits and checks server-sent events and WebSockets. If it is nil, the defaults of package sse apply.
	Streams *sse.Streams
	// Proxies are the trusted proxies in front of the gateway.
	Proxies api.Proxies
	// Origins are the sites whose pages may read responses and send requests that change data, such as
	// https://shop.example.
	Origins []string
	// OnResponse is called after each response, for metrics. It must not block. Optional.
	OnResponse func(Response)
	// Tracer creates a span for each request whose trace is sampled. Optional.
	Tracer oteltrace.Tracer
	// Logger defaults to slog.Default(). Requests are logged at level info.
	Logger *slog.Logger
	// Audit logs rejected requests, and all requests to routes that set Route.Audit. It defaults to Logger.
	Audit *slog.Logger
}

// Response describes a finished request, for metrics.
type Response struct {
	// Route is the configured path of the request's route. It is empty if no route matched.
	Route string
	// Method is the request's method, or "other" for an unusual method.
	Method string
	Status int
	// Took is the duration of the request. For server-sent events and WebSockets, it is the time until they began.
	Took time.Duration
}

// Gateway is an http.Handler in front of all backends. It is safe for concurrent use. Close it after its last request.
type Gateway struct {
	cfg      Config
	router   router
	backends map[string]*backend
	// origins allows mutating requests from the pages of Config.Origins. sameOrigin allows them only from pages of the
	// same origin.
	origins    *httpserver.Origins
	sameOrigin *http.CrossOriginProtection
	// compress wraps a handler so that its responses are compressed with gzip.
	compress func(http.Handler) http.HandlerFunc
}

// New returns a gateway. Its errors wrap event.ErrConfig, and name the file and line if a route comes from a file.
func New(cfg Config) (*Gateway, error) {
	g := &Gateway{cfg: cfg, backends: map[string]*backend{}, sameOrigin: http.NewCrossOriginProtection()}
	g.cfg.Logger = cmp.Or(g.cfg.Logger, slog.Default())
	g.cfg.Audit = cmp.Or(g.cfg.Audit, g.cfg.Logger)
	if g.cfg.Streams == nil {
		g.cfg.Streams = sse.New(sse.Config{Proxies: cfg.Proxies})
	}

	if (cfg.Authenticator == nil) != cfg.Unguarded {
		return nil, fmt.Errorf("%w: gateway: set either Authenticator or Unguarded", event.ErrConfig)
	}

	custom := services{}
	for _, b := range slices.Concat(cfg.Table.Backends, cfg.Backends) {
		created, err := newBackend(b)
		if err != nil {
			return nil, err
		}

		if b.Handler == nil && !b.Trusted {
			created.service = custom.at(created.url)
		}

		g.backends[b.Name] = created
	}

	for _, rt := range cfg.Table.Routes {
		if err := g.add(rt); err != nil {
			return nil, err
		}
	}

	if err := errors.Join(custom.checkBypasses(&g.router), g.checkParts()); err != nil {
		return nil, err
	}

	return g, g.setUpMiddleware()
}

// add applies the defaults to a route, validates it, and registers it with the router.
func (g *Gateway) add(cfg Route) error {
	cfg.Timeout = cmp.Or(cfg.Timeout, DefaultTimeout)
	cfg.MaxBody = cmp.Or(cfg.MaxBody, DefaultMaxBody)
	cfg.source = cmp.Or(cfg.source, "gateway")
	cfg.Limits = localLimitsFirst(cfg.Limits)
	rt := &route{Route: cfg, backend: g.backends[cfg.Backend]}
	if err := cfg.check(); err != nil {
		return fmt.Errorf("%w: %s: %w", event.ErrConfig, cfg.source, err)
	}

	switch {
	case cfg.Parts != nil:
		return g.router.add(rt)
	case rt.backend == nil && cfg.builtin:
		return nil // this process does not offer the feature that the route belongs to
	case rt.backend == nil:
		return fmt.Errorf("%w: %s: the route %s has the backend %q, which is not configured",
			event.ErrConfig, cfg.source, cfg.Path, cfg.Backend)
	}

	if err := rt.backend.addRoute(rt); err != nil {
		return fmt.Errorf("%w: %s: %w", event.ErrConfig, cfg.source, err)
	}

	if rt.backend.Handler == nil {
		rt.proxy = g.newReverseProxy(rt)
	}

	return g.router.add(rt)
}

// setUpMiddleware creates the cross-origin checks and the compression of responses.
func (g *Gateway) setUpMiddleware() (err error) {
	if g.origins, err = httpserver.NewOrigins(g.cfg.Origins); err != nil {
		return err
	}

	g.compress, err = gzhttp.NewWrapper(gzhttp.MinSize(minCompressed), gzhttp.CompressionLevel(fastestCompression),
		gzhttp.ContentTypes(compressible))
	return err
}

// minCompressed is the size in bytes from which responses are compressed.
const minCompressed = 1400

// fastestCompression is the gzip level that needs the least CPU time.
const fastestCompression = 1

// compressible lists the content types that are compressed.
var compressible = []string{
	"application/json", "application/problem+json", "application/x-ndjson",
	"application/jwk-set+json", "text/html", "text/css", "text/plain",
	"application/javascript", "text/javascript", "image/svg+xml",
}

// Close closes the idle connections to the backends.
func (g *Gateway) Close() {
	for _, b := range g.backends {
		b.pool.CloseIdleConnections()
		b.freshPool.CloseIdleConnections()
	}
}

// Routes returns the methods and paths that the gateway accepts, such as "GET /v1/orders".
func (g *Gateway) Routes() []string {
	var out []string
	g.router.root.each(func(method string, rt *route) { out = append(out, method+" "+rt.Path) })
	slices.Sort(out)
	return out
}
