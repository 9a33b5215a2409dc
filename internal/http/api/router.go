package api

import (
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/http/trace"
	"github.com/cqrsflow/cqrsflow/internal/readside/queryservice"
	"github.com/cqrsflow/cqrsflow/internal/telemetry/tracing"
)

// route is an operation: its path, its parameters and its handler. http.ServeMux could do the matching, but it answers
// errors in plain text and redirects paths that are not clean.
type route struct {
	method string
	// path has variables as segments in braces. {aggregates} is the plural of a registered aggregate type and {id} a
	// stream ID; both are checked before the handler is called.
	path     string
	segments []string
	query    []param
	// open operations need no token.
	open bool
	// anonymous reports whether a request without credentials may reach the handler. If nil, it may, and the handler
	// must check the policies.
	anonymous func() bool
	// live operations can be live queries. They read one model, after one call of queryservice.Service.BeginRead.
	live   bool
	handle func(*call) error
	// describe adds the operation to the OpenAPI document; nil leaves it out.
	describe func(*document, *route)
}

// call is a request on its way through a handler.
type call struct {
	// unstored keeps the response out of caches, because its entity tag, a version, means another state in each tenant.
	unstored bool
	// noCredentials is set if the request is anonymous because it has no credentials.
	noCredentials bool
	// anonymous is set in that case, too, and if Authenticate has returned the anonymous principal.
	anonymous bool

	w http.ResponseWriter
	// conn is the server's own ResponseWriter, which http.MaxBytesReader needs to close the connection after a body
	// that is too large.
	conn  http.ResponseWriter
	r     *http.Request
	trace trace.Context
	span  tracing.Span
	// pattern is the route's path; empty if no route matches.
	pattern string
	vars    map[string]string
	params  *params
	// aggregate is set if the path has {aggregates}, stream if it has {id}.
	aggregate *aggregates.Type
	stream    event.StreamID
	// live is nil unless this is a run of a live query.
	live queryservice.LiveRun
	// releaseMemory releases the memory that the body took; nil if it took none.
	releaseMemory func()
}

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

// find returns the first route, in order of registration, that matches the path and the method.
func (a *API) find(method, escaped string) (*route, []string, error) {
	segments := strings.Split(strings.TrimPrefix(escaped, "/"), "/")
	for i, s := range segments {
		plain, err := url.PathUnescape(s)
		if err != nil {
			return nil, nil, problem(codeMalformed, "The path has a broken percent-encoding.")
		}

		segments[i] = plain
	}

	if method == http.MethodHead {
		method = http.MethodGet
	}

	var allowed []string
	for i := range a.routes {
		rt := &a.routes[i]
		if !rt.match(segments) {
			continue
		}
		if rt.method == method {
			return rt, segments, nil
		}

		allowed = append(allowed, rt.method)
		if rt.method == http.MethodGet {
			allowed = append(allowed, http.MethodHead)
		}
	}

	if len(allowed) > 0 {
		slices.Sort(allowed)
		allow := strings.Join(slices.Compact(allowed), ", ")
		return nil, nil, problem(codeMethod, "The path supports only "+allow+".").with("Allow", allow)
	}

	if len(segments) > 1 && segments[0] == "v1" && !a.collections[segments[1]] {
		return nil, nil, problem(codeUnknownAggregate,
			"There is no aggregate type "+clip(segments[1])+"; there are "+strings.Join(a.plurals(), ", ")+".")
	}

	return nil, nil, problem(codeNotFound, "There is no such path; see /docs.")
}

// bind parses the path's variables and the query parameters.
func (a *API) bind(c *call, rt *route, segments []string) error {
	c.vars = map[string]string{}
	for i, name := range rt.segments {
		if name[0] != '{' {
			continue
		}

		name = strings.Trim(name, "{}")
		c.vars[name] = segments[i]
		switch name {
		case "aggregates":
			c.aggregate = a.plural(segments[i])
			if c.aggregate == nil {
				return problem(codeUnknownAggregate,
					"There is no aggregate type "+clip(segments[i])+"; there are "+strings.Join(a.plurals(), ", ")+".")
			}
		case "id":
			id, err := event.ParseStreamID(segments[i])
			if err != nil {
				return malformed("id", streamMessage(err))
			}

			c.stream = id
		}
	}

	var err error
	c.params, err = parseParams(c.r.URL.RawQuery, rt.query)
	return err
}

func (a *API) plural(name string) *aggregates.Type {
	for _, t := range a.cfg.Aggregates {
		if t.Plural == name {
			return t
		}
	}

	return nil
}

func (a *API) plurals() []string {
	names := make([]string, len(a.cfg.Aggregates))
	for i, t := range a.cfg.Aggregates {
		names[i] = t.Plural
	}

	return names
}

// origin identifies the request in the audit log.
func (c *call) origin() queryservice.Origin {
	return queryservice.Origin{Method: c.r.Method, Path: c.r.URL.Path, TraceID: c.trace.TraceID}
}

// pathStream returns the stream that the request's path names.
func (c *call) pathStream() queryservice.Stream {
	return queryservice.Stream{Type: c.aggregate, ID: c.stream}
}
