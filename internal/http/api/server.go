// Package api contains the code that all operations of the HTTP API share: the router, authentication, the parsing
// of requests, problems (error responses as in RFC 9457), and the types of requests and responses.
//
// Handlers return errors. Only ProblemOf decides how much of an error a caller sees.
package api

import (
	"context"
	"log/slog"
	"net/http"
	"strings"

	oteltrace "go.opentelemetry.io/otel/trace"

	"github.com/cqrsflow/cqrsflow/internal/http/httpserver"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
)

// Config configures a Server. The fields are documented in apiserver.Config.
type Config struct {
	Aggregates   []*aggregates.Type
	Authenticate Authenticate
	ForeignLogin bool
	Proxies      httpserver.Proxies
	Tracer       oteltrace.Tracer
	Logger       *slog.Logger
}

// Permissions are the checks of the query service that apply to every request. The service documents the methods.
type Permissions interface {
	HasPolicies() bool
	PermitsAnonymous() bool
	EnterTenant(ctx context.Context, origin reads.Origin, tenant string, isRequested bool) (context.Context, error)
	EnterPublicTenant(ctx context.Context, origin reads.Origin, tenant string) (context.Context, error)
	LogDenial(ctx context.Context, origin reads.Origin, action, code, reason string)
}

// LiveHandler serves a request as a live query. segments are the parts of its path, and unauthenticated is the request
// as it was before authentication.
type LiveHandler func(c *Call, rt *Route, segments []string, unauthenticated *http.Request) error

// Server is an http.Handler that authenticates requests and passes them to routes. Call Add and HandleLive before the
// first request. After that, a Server is safe for concurrent use.
type Server struct {
	cfg         Config
	permissions Permissions
	routes      []Route
	// resources contains the path segments that can follow /v1/.
	resources map[string]bool
	serveLive LiveHandler
}

// NewServer returns a Server without routes.
func NewServer(cfg Config, permissions Permissions) *Server {
	s := &Server{cfg: cfg, permissions: permissions, resources: map[string]bool{}}
	for _, typ := range cfg.Aggregates {
		s.resources[typ.Plural] = true
	}

	return s
}

// Add adds a route. If two routes match a request, the one that was added first is used.
func (s *Server) Add(rt Route) {
	rt.segments = strings.Split(strings.TrimPrefix(rt.Path, "/"), "/")
	isBelowV1 := len(rt.segments) > 1 && rt.segments[0] == "v1"
	if isBelowV1 && rt.segments[1][0] != '{' { // a fixed name, not a variable
		s.resources[rt.segments[1]] = true
	}

	s.routes = append(s.routes, rt)
}

// HandleLive sets the handler of all requests that accept server-sent events.
func (s *Server) HandleLive(handler LiveHandler) { s.serveLive = handler }
