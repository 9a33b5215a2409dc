package api

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/base/share"
	"github.com/cqrsflow/cqrsflow/internal/base/tracing"
	"github.com/cqrsflow/cqrsflow/internal/http/httpserver"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
)

// Route is an operation: its path, its parameters and its handler. The API does not match routes with http.ServeMux,
// which reports errors in plain text and redirects paths that are not clean.
type Route struct {
	Method string
	// Path may contain variables, which are segments in braces. {aggregates} is the plural of a registered aggregate
	// type and {id} a stream ID; both are checked before the handler is called.
	Path     string
	segments []string // Path, split at its slashes; set by Server.Add
	// Query lists the accepted query parameters. Any other parameter is rejected.
	Query []QueryParam
	// Custom routes belong to the application. Their variables and query parameters are not checked, and they are never
	// live queries.
	Custom bool
	// Open operations need no token.
	Open bool
	// Anonymous reports whether a request without credentials may reach the handler. If nil, it may, and the handler
	// must check the policies.
	Anonymous func() bool
	// Public queries are meant for callers without a login. The handler still checks the policies.
	Public bool
	// SelectsTenant is set if Query contains reads.TenantParam to select the tenant. See AsPublic.
	SelectsTenant bool
	// Live operations can be live queries. The handler must read a single read model, and must call BeginRead of
	// the query service exactly once before it reads.
	Live bool
	// Handle writes the response. If it returns an error, the server responds with the corresponding problem.
	Handle func(*Call) error
}

// AsPublic returns the route as a public query. hasTenants reports whether its read model belongs to tenants.
func (rt Route) AsPublic(hasTenants bool) Route {
	rt.Public = true
	rt.SelectsTenant = hasTenants
	if hasTenants {
		tenant := TextParam(reads.TenantParam,
			"The tenant. It is required without a login. A user can name only the tenant of the login.")
		rt.Query = append(slices.Clip(rt.Query), tenant)
	}

	return rt
}

// Call is the state of one request while a handler serves it.
type Call struct {
	// NoStore keeps the response out of caches. A handler sets it if the entity tag is the version of a tenant's
	// stream. Two tenants can have the same path and version, so a cache could confuse their states.
	NoStore bool
	// NoCredentials is set if the request is anonymous because it has no credentials.
	NoCredentials bool
	// anonymous is set if NoCredentials is set, or if Authenticate has returned the anonymous principal.
	anonymous bool
	// Authenticated is the principal that the credentials identify. Unlike the principal in the request's context, it
	// lacks the tenant that an anonymous caller has selected.
	Authenticated principal.Principal
	// selectedTenant is the value of reads.TenantParam, if Route.SelectsTenant is set.
	selectedTenant string
	// proxies are trusted to report the address of the caller.
	proxies httpserver.Proxies

	Writer http.ResponseWriter
	// Conn is the server's own ResponseWriter, which http.MaxBytesReader needs to close the connection after a body
	// that is too large.
	Conn    http.ResponseWriter
	Request *http.Request
	Trace   httpserver.Trace
	span    tracing.Span
	// pattern is the route's path; empty if no route matches.
	pattern string
	// Vars contains the values of the path's variables.
	Vars   map[string]string
	Params *Params
	// Aggregate is set if the path has {aggregates}. Stream is set if the path has {id}.
	Aggregate *aggregates.Type
	Stream    event.StreamID
	// Live is nil unless this is a run of a live query.
	Live reads.LiveRun
	// ReleaseMemory releases the memory that was reserved for the body. It is nil if no memory was reserved.
	ReleaseMemory func()
}

// match reports whether the segments of a request's path fit the route. A variable matches any segment.
func (rt *Route) match(segments []string) bool {
	if len(segments) != len(rt.segments) {
		return false
	}

	for i, want := range rt.segments {
		if want[0] != '{' && want != segments[i] {
			return false
		}
	}

	return true
}

// RouteOf returns the route of a request, or nil if there is none.
func (s *Server) RouteOf(r *http.Request) *Route {
	route, _, _ := s.find(r.Method, r.URL.EscapedPath())
	return route
}

// find returns the first route, in order of registration, that matches the path and the method. It also returns the
// decoded segments of the path.
func (s *Server) find(method, escapedPath string) (*Route, []string, error) {
	segments := strings.Split(strings.TrimPrefix(escapedPath, "/"), "/")
	for i, segment := range segments {
		unescaped, err := url.PathUnescape(segment)
		if err != nil {
			return nil, nil, NewProblem(CodeMalformed, "The path has a broken percent-encoding.")
		}

		segments[i] = unescaped
	}

	if method == http.MethodHead {
		method = http.MethodGet
	}

	var allowed []string
	for i := range s.routes {
		route := &s.routes[i]
		if !route.match(segments) {
			continue
		}
		if route.Method == method {
			return route, segments, nil
		}

		allowed = append(allowed, route.Method)
		if route.Method == http.MethodGet {
			allowed = append(allowed, http.MethodHead)
		}
	}

	if len(allowed) > 0 {
		slices.Sort(allowed)
		allow := strings.Join(slices.Compact(allowed), ", ")
		return nil, nil, NewProblem(CodeMethod, "The path supports only "+allow+".").WithHeader("Allow", allow)
	}

	// An unknown name after /v1/ is probably a misspelled aggregate type.
	if len(segments) > 1 && segments[0] == "v1" && !s.resources[segments[1]] {
		return nil, nil, s.unknownAggregate(segments[1])
	}

	return nil, nil, NewProblem(CodeNotFound, "There is no such path; see /docs.")
}

// Bind parses the path's variables and the query parameters, and stores them in the call.
func (s *Server) Bind(call *Call, route *Route, segments []string) error {
	call.Vars = map[string]string{}
	for i, name := range route.segments {
		if name[0] != '{' {
			continue
		}

		name = strings.Trim(name, "{}")
		call.Vars[name] = segments[i]
		if route.Custom {
			continue
		}

		switch name {
		case "aggregates":
			call.Aggregate = s.aggregateByPlural(segments[i])
			if call.Aggregate == nil {
				return s.unknownAggregate(segments[i])
			}
		case "id":
			id, err := wire.ParseStreamID(segments[i])
			if err != nil {
				return Malformed("id", ValidationMessage(err))
			}

			call.Stream = id
		}
	}

	if route.Custom {
		return nil
	}

	var err error
	call.Params, err = ParseParams(call.Request.URL.RawQuery, route.Query)
	if err != nil {
		return err
	}

	if route.SelectsTenant { // the parameter is for the server, and handlers do not know it
		call.selectedTenant = call.Params.Values.Get(reads.TenantParam)
		call.Params.Values.Del(reads.TenantParam)
	}

	return nil
}

func (s *Server) aggregateByPlural(name string) *aggregates.Type {
	for _, t := range s.cfg.Aggregates {
		if t.Plural == name {
			return t
		}
	}

	return nil
}

// unknownAggregate returns the problem for an unknown aggregate type. It lists the known types.
func (s *Server) unknownAggregate(plural string) *Problem {
	names := make([]string, len(s.cfg.Aggregates))
	for i, t := range s.cfg.Aggregates {
		names[i] = t.Plural
	}

	detail := fmt.Sprintf("There is no aggregate type %s; there are %s.",
		reads.Quote(plural), strings.Join(names, ", "))
	return NewProblem(CodeUnknownAggregate, detail)
}

// Origin identifies the request in the audit log.
func (c *Call) Origin() reads.Origin {
	return reads.Origin{Method: c.Request.Method, Path: c.Request.URL.Path, TraceID: c.Trace.TraceID}
}

// PathStream returns the stream that the request's path names.
func (c *Call) PathStream() reads.Stream {
	return reads.Stream{Type: c.Aggregate, ID: c.Stream}
}

// Holder returns who the request counts for in a shared limit. Anonymous callers are counted by their network.
func (c *Call) Holder() share.Holder {
	ctx := c.Request.Context()
	caller := principal.FromContext(ctx)
	holder := share.HolderOf(caller, principal.Tenant(ctx))
	if caller.Kind == principal.Anonymous {
		holder.Caller = httpserver.Network(c.proxies.SourceOf(c.Request)).String()
	}

	return holder
}
