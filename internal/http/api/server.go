// Package api contains what all operations of the HTTP API share: their declaration as an [Endpoint], the router,
// authentication, traces, the parsing of requests, the [Problem] (an error response as in RFC 9457), and the types of
// requests and responses. Read endpoint.go first.
//
// Handlers return errors. Only ProblemOf decides how much of an error a caller sees.
package api

import (
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"

	oteltrace "go.opentelemetry.io/otel/trace"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/access"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
)

// Config configures a Server. The fields are documented in apiserver.Config.
type Config struct {
	Aggregates   []*aggregates.Type
	Authenticate Authenticate
	ForeignLogin bool
	Proxies      Proxies
	Tracer       oteltrace.Tracer
	Logger       *slog.Logger
}

// LiveHandler serves a request as a live query. unauthenticated is the request as it was before authentication.
type LiveHandler func(c *Call, endpoint *Endpoint, unauthenticated *http.Request) error

// Server is an http.Handler that authenticates requests and passes them to routes. Call Add and HandleLive before the
// first request. After that, a Server is safe for concurrent use.
type Server struct {
	cfg    Config
	guard  *access.Guard
	routes []route
	// resources contains the path segments that can follow /v1/.
	resources map[string]bool
	serveLive LiveHandler
}

// NewServer returns a Server without routes.
func NewServer(cfg Config, guard *access.Guard) *Server {
	s := &Server{cfg: cfg, guard: guard, resources: map[string]bool{}}
	for _, typ := range cfg.Aggregates {
		s.resources[typ.Plural] = true
	}

	return s
}

// Add adds routes. If two routes match a request, the one that was added first is used. Errors wrap event.ErrConfig.
func (s *Server) Add(routes ...Route) error {
	for _, added := range routes {
		if err := added.Check(); err != nil {
			return err
		}
		if added.Permission.role != "" {
			return fmt.Errorf("%w: the endpoint %s needs an action of the policies, not a role", event.ErrConfig, added)
		}

		added.Handle = s.guarded(added)
		segments := strings.Split(strings.TrimPrefix(added.Path, "/"), "/")
		isBelowV1 := len(segments) > 1 && segments[0] == "v1"
		if isBelowV1 && segments[1][0] != '{' { // a fixed name, not a variable
			s.resources[segments[1]] = true
		}

		query := slices.DeleteFunc(slices.Clone(added.Params), func(p Param) bool { return p.In != "query" })
		s.routes = append(s.routes, route{Route: added, segments: segments, query: query})
	}

	return nil
}

// HandleLive sets the handler of all requests that accept server-sent events.
func (s *Server) HandleLive(handler LiveHandler) { s.serveLive = handler }
