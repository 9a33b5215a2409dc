package proxy

import (
	"fmt"
	"net/http"
	"net/http/httputil"
	"regexp"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// router finds routes by path and method. It replaces http.ServeMux, which responds with plain text and redirects paths
// that are not canonical. If two routes match a path, the first segment in which they differ decides: plain text
// wins over {name}, and {name} wins over {name...}.
type router struct{ root node }

// node is a node in the tree of paths. It stands for the segments that lead to it from the root.
type node struct {
	// literal contains the children for plain segments, by segment. variable is the child for a {name} segment.
	literal  map[string]*node
	variable *node
	// exact contains the routes that end at this node, by method. rest contains the routes that match everything below
	// it.
	exact, rest map[string]*route
}

// route is a parsed Route.
type route struct {
	Route
	// backend is nil for a composite route. proxy is nil unless the backend is on another host.
	backend *backend
	proxy   *httputil.ReverseProxy
	// servicePattern contains the segments of the path as a custom backend receives it.
	servicePattern []string
}

// foreignPattern matches the wildcards and variables of other routers, such as *, :id, <id>, [id], (.+), {path:path}
// and {proxy+}. They would match fewer paths than their author expects, and a less strict route would serve the others.
var foreignPattern = regexp.MustCompile(`[*<>()\[\]^|]|^:|\.\+|.\$$|^\{.*[:+?=]`)

// parse checks the path and returns its segments.
func (rt *route) parse() ([]string, error) {
	if !strings.HasPrefix(rt.Path, "/") {
		return nil, fmt.Errorf("the path %q must begin with a slash", rt.Path)
	}

	segments := strings.Split(rt.Path[1:], "/")
	for i, segment := range segments {
		name, isVariable := strings.CutPrefix(segment, "{")
		switch {
		case segment == "" && i != len(segments)-1: // the last segment is empty if the path ends in a slash
			return nil, fmt.Errorf("the path %q has an empty segment", rt.Path)
		case foreignPattern.MatchString(segment):
			return nil, fmt.Errorf("the segment %q of the path %q is a pattern that the gateway does not support; "+
				"write {name} for one segment, or {name...} for all remaining segments", segment, rt.Path)
		case !isVariable && (strings.ContainsAny(segment, "{}%?#") || ambiguous(segment)):
			return nil, fmt.Errorf("the segment %q of the path %q must be plain text or a name in braces",
				segment, rt.Path)
		case !isVariable:
			continue
		}

		name, isClosed := strings.CutSuffix(name, "}")
		name, matchesRest := strings.CutSuffix(name, "...")
		switch {
		case !isClosed || name == "" || strings.ContainsAny(name, "{}."):
			return nil, fmt.Errorf("the segment %q of the path %q is not a name in braces", segment, rt.Path)
		case matchesRest && i != len(segments)-1:
			return nil, fmt.Errorf("%s of the path %q must be its last segment", segment, rt.Path)
		}
	}

	return segments, nil
}

// add registers a route. Its error wraps event.ErrConfig.
func (r *router) add(rt *route) error {
	segments, err := rt.parse()
	if err != nil {
		return fmt.Errorf("%w: %s: %w", event.ErrConfig, rt.source, err)
	}

	current := &r.root
	for _, segment := range segments {
		switch {
		case strings.HasSuffix(segment, "...}"):
			return rt.register(&current.rest)
		case strings.HasPrefix(segment, "{"):
			if current.variable == nil {
				current.variable = &node{}
			}

			current = current.variable
		default:
			if current.literal == nil {
				current.literal = map[string]*node{}
			}
			if current.literal[segment] == nil {
				current.literal[segment] = &node{}
			}

			current = current.literal[segment]
		}
	}

	return rt.register(&current.exact)
}

// register adds the route to a node's map, once for each method. It creates the map if necessary.
func (rt *route) register(byMethod *map[string]*route) error {
	if *byMethod == nil {
		*byMethod = map[string]*route{}
	}

	for _, m := range rt.Methods {
		if other := (*byMethod)[m]; other != nil {
			return fmt.Errorf("%w: %s: %s %s matches the same requests as %s of %s",
				event.ErrConfig, rt.source, m, rt.Path, other.Path, other.source)
		}

		(*byMethod)[m] = rt
	}

	return nil
}

// find returns the route of a request, or a problem if there is none.
func (r *router) find(method string, segments []string) (*route, error) {
	if method == http.MethodHead {
		method = http.MethodGet
	}

	var allowed []string
	if rt := r.root.find(method, segments, &allowed); rt != nil {
		return rt, nil
	}
	if len(allowed) == 0 {
		return nil, api.NewProblem(api.CodeNotFound, "There is no such path; see /docs.")
	}
	if slices.Contains(allowed, http.MethodGet) {
		allowed = append(allowed, http.MethodHead)
	}

	slices.Sort(allowed)
	allow := strings.Join(slices.Compact(allowed), ", ")
	return nil, api.NewProblem(api.CodeMethod,
		"The path supports only "+allow+".").With("Allow", allow)
}

// find returns the most specific route below n for the remaining segments, or nil. If a path matches only for other
// methods, find appends those methods to *allowed.
func (n *node) find(method string, segments []string, allowed *[]string) *route {
	if len(segments) == 0 {
		return routeForMethod(n.exact, method, allowed)
	}

	if next := n.literal[segments[0]]; next != nil {
		if rt := next.find(method, segments[1:], allowed); rt != nil {
			return rt
		}
	}

	if n.variable != nil && segments[0] != "" {
		if rt := n.variable.find(method, segments[1:], allowed); rt != nil {
			return rt
		}
	}

	if slices.Contains(segments[:len(segments)-1], "") { // the last segment is empty if the path ends in a slash
		return nil
	}

	return routeForMethod(n.rest, method, allowed)
}

// routeForMethod returns the route for a method. If there is none, it appends the supported methods to allowed and
// returns nil.
func routeForMethod(routes map[string]*route, method string, allowed *[]string) *route {
	if rt := routes[method]; rt != nil {
		return rt
	}

	for m := range routes {
		*allowed = append(*allowed, m)
	}

	return nil
}

// each calls f for every method of every route.
func (n *node) each(f func(method string, rt *route)) {
	for _, routes := range []map[string]*route{n.exact, n.rest} {
		for m, rt := range routes {
			f(m, rt)
		}
	}

	for _, next := range n.literal {
		next.each(f)
	}

	if n.variable != nil {
		n.variable.each(f)
	}
}
