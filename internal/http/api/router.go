package api

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/internal/access"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
)

// route is a Route of a Server. The API does not match routes with http.ServeMux, which reports errors in plain text
// and redirects paths that are not clean.
type route struct {
	Route
	// segments are the parts of the path, and query the parameters that are in the query string.
	segments []string
	query    []Param
}

// match reports whether the segments of a request's path fit the route. A variable matches any segment.
func (rt *route) match(segments []string) bool {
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

// EndpointOf returns the endpoint of a request. It is the zero value if there is none.
func (s *Server) EndpointOf(r *http.Request) Endpoint {
	if route, _, err := s.find(r.Method, r.URL.EscapedPath()); err == nil {
		return route.Endpoint
	}

	return Endpoint{}
}

// find returns the first route, in order of registration, that matches the path and the method. It also returns the
// decoded segments of the path.
func (s *Server) find(method, escapedPath string) (*route, []string, error) {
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
		return nil, nil, NewProblem(CodeMethod, "The path supports only "+allow+".").With("Allow", allow)
	}

	// An unknown name after /v1/ is probably a misspelled aggregate type.
	if len(segments) > 1 && segments[0] == "v1" && !s.resources[segments[1]] {
		return nil, nil, s.unknownAggregate(segments[1])
	}

	return nil, nil, NewProblem(CodeNotFound, "There is no such path; see /docs.")
}

// bind parses the path's variables and the query parameters, and stores them in the call.
func (s *Server) bind(call *Call) error {
	route, segments := call.route, call.segments
	call.Vars = map[string]string{}
	for i, name := range route.segments {
		if name[0] != '{' {
			continue
		}

		name = strings.Trim(name, "{}")
		call.Vars[name] = segments[i]
		if route.Kind == Custom {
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

	if route.Kind == Custom {
		return nil
	}

	var err error
	call.Params, err = ParseParams(call.Request.URL.RawQuery, route.query)
	if err != nil {
		return err
	}

	if route.SelectsTenant { // the parameter is for the server, and handlers do not know it
		call.selectedTenant = call.Params.Values.Get(access.TenantParam)
		call.Params.Values.Del(access.TenantParam)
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
