package proxy

import (
	"fmt"
	"net/http"
	"net/http/httputil"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/http/httpproblem"
)

// router finds routes by path and method. It replaces http.ServeMux, which responds with plain text and redirects paths
// that are not canonical. If two routes match a path, the route whose first differing segment is more specific wins.
type router struct{ root node }

// node is a prefix of one or more paths.
type node struct {
	literal  map[string]*node
	variable *node
	// exact contains the routes that end at this node, by method. rest contains the routes that match everything below
	// it.
	exact, rest map[string]*route
}

// route is a parsed Route.
type route struct {
	Route
	backend *backend
	proxy   *httputil.ReverseProxy
}

// parse checks the path and returns its segments.
func (rt *route) parse() ([]string, error) {
	if !strings.HasPrefix(rt.Path, "/") {
		return nil, fmt.Errorf("the path %q must begin with a slash", rt.Path)
	}

	segments := strings.Split(rt.Path[1:], "/")
	for i, s := range segments {
		name, ok := strings.CutPrefix(s, "{")
		switch {
		case s == "" && len(segments) > 1:
			return nil, fmt.Errorf("the path %q has an empty segment", rt.Path)
		case !ok && (strings.ContainsAny(s, "{}%?#") || ambiguous(s)):
			return nil, fmt.Errorf("the segment %q of the path %q must be plain text or a name in braces", s, rt.Path)
		case !ok:
			continue
		}

		name, ok = strings.CutSuffix(name, "}")
		name, rest := strings.CutSuffix(name, "...")
		switch {
		case !ok || name == "" || strings.ContainsAny(name, "{}."):
			return nil, fmt.Errorf("the segment %q of the path %q is not a name in braces", s, rt.Path)
		case rest && i != len(segments)-1:
			return nil, fmt.Errorf("%s of the path %q must be its last segment", s, rt.Path)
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

	n := &r.root
	for _, s := range segments {
		switch {
		case strings.HasSuffix(s, "...}"):
			return rt.register(&n.rest)
		case strings.HasPrefix(s, "{"):
			if n.variable == nil {
				n.variable = &node{}
			}

			n = n.variable
		default:
			if n.literal == nil {
				n.literal = map[string]*node{}
			}
			if n.literal[s] == nil {
				n.literal[s] = &node{}
			}

			n = n.literal[s]
		}
	}

	return rt.register(&n.exact)
}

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
		return nil, httpproblem.NotFound("There is no such path; see /docs.")
	}
	if slices.Contains(allowed, http.MethodGet) {
		allowed = append(allowed, http.MethodHead)
	}

	slices.Sort(allowed)
	allow := strings.Join(slices.Compact(allowed), ", ")
	return nil, newProblem(http.StatusMethodNotAllowed, "method_not_allowed", "Method not allowed",
		"The path supports only "+allow+".").With("Allow", allow)
}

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
