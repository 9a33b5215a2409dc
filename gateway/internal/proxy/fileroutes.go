package proxy

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/cqrsflow/cqrsflow/gateway/internal/limit"
	"github.com/cqrsflow/cqrsflow/internal/http/compose"
)

// document reads the file. It reads limits first, wherever they are, because routes refer to them.
func (f *fileParser) document(root *yaml.Node) {
	var backends, routes *yaml.Node
	f.fields(root, "the file", map[string]func(*yaml.Node){
		"limits":   func(n *yaml.Node) { f.eachEntry(n, "limits", f.limit) },
		"backends": func(n *yaml.Node) { backends = n },
		"routes":   func(n *yaml.Node) { routes = n },
		"builtin":  func(n *yaml.Node) { scalarReader(f, &f.table.WithoutBuiltin, "builtin", parseNegatedBool)(n) },
	})
	if backends != nil {
		f.eachEntry(backends, "backends", f.backend)
	}
	if routes != nil {
		f.list(routes, "routes", f.route)
	}
}

// parseNegatedBool parses a boolean and inverts it, because the key "builtin" is stored as Table.WithoutBuiltin.
func parseNegatedBool(s string) (bool, error) {
	b, err := parseBool(s)
	return !b && err == nil, err
}

// limit reads one entry of the "limits" map.
func (f *fileParser) limit(key, n *yaml.Node) {
	routeLimit := RouteLimit{Limit: limit.Limit{Name: key.Value}, By: ByPrincipal}
	f.fields(n, "the limit "+key.Value, map[string]func(*yaml.Node){
		"requests": scalarReader(f, &routeLimit.Requests, "requests", parseIntBetween(1, maxLimitRequests)),
		"window":   scalarReader(f, &routeLimit.Window, "window", parseDuration),
		"shared":   scalarReader(f, &routeLimit.Shared, "shared", parseBool),
		"by": scalarReader(f, &routeLimit.By, "by", func(s string) (string, error) {
			if choices := []string{ByPrincipal, ByAddress, ByRoute}; !slices.Contains(choices, s) {
				return "", fmt.Errorf("must be one of %s", strings.Join(choices, ", "))
			}

			return s, nil
		}),
	})
	switch {
	case !isName(key.Value):
		f.errorf(key, "the name of the limit %q must have 1 to 64 of the characters a-z 0-9 _ -", key.Value)
	case routeLimit.Requests == 0 || routeLimit.Window == 0:
		f.errorf(key, "the limit %s needs requests and window", key.Value)
	}

	f.limits[key.Value] = routeLimit
}

// Upper bounds of the values in a routes file.
const (
	maxNameLength      = 64
	maxLimitRequests   = 1_000_000
	maxBackendInFlight = 100_000
)

// isName reports whether s is valid as the name of a limit or a backend.
func isName(s string) bool {
	return s != "" && len(s) <= maxNameLength && strings.Trim(s, "abcdefghijklmnopqrstuvwxyz0123456789_-") == ""
}

// backend reads one entry of the "backends" map.
func (f *fileParser) backend(key, n *yaml.Node) {
	parsed := Backend{Name: key.Value}
	f.fields(n, "the backend "+key.Value, map[string]func(*yaml.Node){
		"address":       scalarReader(f, &parsed.URL, "address", parseBaseURL),
		"strip_prefix":  scalarReader(f, &parsed.StripPrefix, "strip_prefix", parsePrefix),
		"header_files":  func(n *yaml.Node) { parsed.Headers = f.headerFiles(n) },
		"keys_file":     scalarReader(f, &parsed.Keys, "keys_file", readKeyring),
		"max_in_flight": scalarReader(f, &parsed.MaxInFlight, "max_in_flight", parseIntBetween(1, maxBackendInFlight)),
	})
	if !isName(parsed.Name) {
		f.errorf(key, "the name of the backend %q must have 1 to 64 of the characters a-z 0-9 _ -", parsed.Name)
	}
	if parsed.URL == "" {
		f.errorf(key, "the backend %s needs an address, such as http://10.0.0.7:8080", parsed.Name)
	}

	f.table.Backends = append(f.table.Backends, parsed)
}

// route reads one item of the "routes" list.
func (f *fileParser) route(n *yaml.Node) {
	rt := Route{source: fmt.Sprintf("%s:%d", f.name, n.Line)}
	readPath := func(key string) func(*yaml.Node) {
		return func(n *yaml.Node) {
			previous := rt.Path
			scalarReader(f, &rt.Path, key, parseString)(n)
			if previous != "" && previous != rt.Path {
				f.errorf(n, "a route has one path, and this one has %s and %s; make it two routes", previous, rt.Path)
			}
		}
	}
	readers := map[string]func(*yaml.Node){
		"methods": func(n *yaml.Node) {
			f.list(n, "methods", func(n *yaml.Node) {
				var method string
				scalarReader(f, &method, "a method", parseMethod)(n)
				rt.Methods = append(rt.Methods, method)
			})
		},
		"path":    readPath("path"),
		"backend": scalarReader(f, &rt.Backend, "backend", parseString),
		"parts": func(n *yaml.Node) {
			f.list(n, "parts", func(n *yaml.Node) { rt.Parts = append(rt.Parts, f.part(n)) })
		},
		"auth":          func(n *yaml.Node) { f.auth(n, &rt) },
		"timeout":       scalarReader(f, &rt.Timeout, "timeout", parseDuration),
		"waits":         scalarReader(f, &rt.Waits, "waits", parseBool),
		"max_body":      scalarReader(f, &rt.MaxBody, "max_body", parseSize),
		"audit":         scalarReader(f, &rt.Audit, "audit", parseBool),
		"command":       scalarReader(f, &rt.Command, "command", parseBool),
		"batch":         scalarReader(f, &rt.Batch, "batch", parseBool),
		"encoded_slash": scalarReader(f, &rt.EncodedSlash, "encoded_slash", parseBool),
		"pages":         scalarReader(f, &rt.Pages, "pages", parseBool),
		"forward_token": scalarReader(f, &rt.ForwardToken, "forward_token", parseBool),
		"websocket":     scalarReader(f, &rt.WebSocket, "websocket", parseBool),
		"limits": func(n *yaml.Node) {
			f.list(n, "limits", func(n *yaml.Node) {
				routeLimit, ok := f.limits[n.Value]
				if !ok {
					f.errorf(n, "there is no limit %q in this file", n.Value)
				}

				rt.Limits = append(rt.Limits, routeLimit)
			})
		},
	}
	for _, method := range methods {
		readers[strings.ToLower(method)] = func(n *yaml.Node) {
			rt.Methods = append(rt.Methods, method)
			readPath(strings.ToLower(method))(n)
		}
	}

	errorsBefore := len(f.errs)
	f.fields(n, "a route", readers)
	if len(f.errs) == errorsBefore { // otherwise the check would only report the consequences of those errors
		if err := rt.check(); err != nil {
			f.errorf(n, "%v", err)
		}
	}

	f.table.Routes = append(f.table.Routes, rt)
}

// part reads one item of the "parts" list of a composite route.
func (f *fileParser) part(n *yaml.Node) (p compose.Part) {
	f.fields(n, "a part", map[string]func(*yaml.Node){
		"name":     scalarReader(f, &p.Name, "name", parseString),
		"get":      scalarReader(f, &p.Get, "get", parseString),
		"optional": scalarReader(f, &p.Optional, "optional", parseBool),
		"timeout":  scalarReader(f, &p.Timeout, "timeout", parseDuration),
	})
	return p
}

// composite returns the compose.Route that builds the response of a route with Parts.
func (rt *Route) composite() compose.Route {
	return compose.Route{Path: rt.Path, Timeout: rt.Timeout, Parts: rt.Parts}
}

// auth reads the "auth" key of a route. Its value is "open", "optional", "public", "token", or a list of roles.
func (f *fileParser) auth(n *yaml.Node, rt *Route) {
	switch {
	case n.Kind == yaml.SequenceNode && len(n.Content) > 0:
		f.list(n, "auth", func(n *yaml.Node) {
			var role string
			scalarReader(f, &role, "a role", parseString)(n)
			rt.Roles = append(rt.Roles, role)
		})
	case n.Value == "open":
		rt.Open = true
	case n.Value == "optional":
		rt.OptionalLogin = true
	case n.Value == "public":
		rt.Open = true
		rt.Public = true
	case n.Value != "token":
		f.errorf(n, "auth must be open, optional, public, token, or a list of roles")
	}
}

// check returns an error if a route contradicts itself, whether it comes from a file or from code.
func (rt *Route) check() error {
	switch {
	case rt.Path == "":
		return fmt.Errorf("a route needs a path, such as get: /v1/orders")
	case len(rt.Methods) == 0:
		return fmt.Errorf("the route %s needs methods", rt.Path)
	case rt.Parts != nil && (rt.Backend != "" || !slices.Equal(rt.Methods, []string{http.MethodGet})):
		return fmt.Errorf("the route %s has parts, so it must be for get alone, and have no backend", rt.Path)
	case rt.Backend == "" && rt.Parts == nil:
		return fmt.Errorf("the route %s needs a backend", rt.Path)
	case rt.Open && len(rt.Roles) > 0:
		return fmt.Errorf("the route %s is open, so it cannot have roles", rt.Path)
	case rt.Timeout < 0 || rt.MaxBody < 0:
		return fmt.Errorf("the route %s has a timeout or a max_body below 0", rt.Path)
	case rt.Parts != nil && (rt.WebSocket || rt.ForwardToken):
		return fmt.Errorf("the route %s has parts, so it cannot have websocket or forward_token", rt.Path)
	case rt.WebSocket && !slices.Contains(rt.Methods, http.MethodGet):
		return fmt.Errorf("the route %s has websocket, so it needs the method GET", rt.Path)
	case rt.WebSocket && rt.Public:
		return fmt.Errorf("the route %s has websocket, which needs the origin check: use auth: open instead of public",
			rt.Path)
	case rt.Parts != nil:
		return rt.composite().Check()
	}

	return nil
}
