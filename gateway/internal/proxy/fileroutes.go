package proxy

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/cqrsflow/cqrsflow/gateway/internal/limit"
	"github.com/cqrsflow/cqrsflow/internal/http/compose"
)

// document reads the file. It reads limits first, wherever they are, because routes refer to them.
func (f *file) document(root *yaml.Node) {
	var backends, routes *yaml.Node
	f.fields(root, "the file", map[string]func(*yaml.Node){
		"limits":   func(n *yaml.Node) { f.each(n, "limits", f.limit) },
		"backends": func(n *yaml.Node) { backends = n },
		"routes":   func(n *yaml.Node) { routes = n },
		"builtin":  func(n *yaml.Node) { value(f, &f.table.Alone, "builtin", no)(n) },
	})
	if backends != nil {
		f.each(backends, "backends", f.backend)
	}
	if routes != nil {
		f.list(routes, "routes", f.route)
	}
}

func no(s string) (bool, error) {
	b, err := yes(s)
	return !b && err == nil, err
}

func (f *file) limit(key, n *yaml.Node) {
	l := RouteLimit{Limit: limit.Limit{Name: key.Value}, By: ByPrincipal}
	f.fields(n, "the limit "+key.Value, map[string]func(*yaml.Node){
		"requests": value(f, &l.Requests, "requests", count(1, 1_000_000)),
		"window":   value(f, &l.Window, "window", duration),
		"by": value(f, &l.By, "by", func(s string) (string, error) {
			if whom := []string{ByPrincipal, ByAddress, ByRoute}; !slices.Contains(whom, s) {
				return "", fmt.Errorf("must be one of %s", strings.Join(whom, ", "))
			}

			return s, nil
		}),
	})
	switch {
	case !isName(key.Value):
		f.bad(key, "the name of the limit %q must have 1 to 64 of the characters a-z 0-9 _ -", key.Value)
	case l.Requests == 0 || l.Window == 0:
		f.bad(key, "the limit %s needs requests and window", key.Value)
	}

	f.limits[key.Value] = l
}

func isName(s string) bool {
	return s != "" && len(s) <= 64 && strings.Trim(s, "abcdefghijklmnopqrstuvwxyz0123456789_-") == ""
}

func (f *file) backend(key, n *yaml.Node) {
	b := Backend{Name: key.Value}
	f.fields(n, "the backend "+key.Value, map[string]func(*yaml.Node){
		"address":       value(f, &b.URL, "address", baseURL),
		"keys_file":     value(f, &b.Keys, "keys_file", keyring),
		"max_in_flight": value(f, &b.MaxInFlight, "max_in_flight", count(1, 100_000)),
	})
	if !isName(b.Name) {
		f.bad(key, "the name of the backend %q must have 1 to 64 of the characters a-z 0-9 _ -", b.Name)
	}
	if b.URL == "" {
		f.bad(key, "the backend %s needs an address, such as http://10.0.0.7:8080", b.Name)
	}

	f.table.Backends = append(f.table.Backends, b)
}

func (f *file) route(n *yaml.Node) {
	rt := Route{where: fmt.Sprintf("%s:%d", f.name, n.Line)}
	path := func(key string) func(*yaml.Node) {
		return func(n *yaml.Node) {
			before := rt.Path
			value(f, &rt.Path, key, words)(n)
			if before != "" && before != rt.Path {
				f.bad(n, "a route has one path, and this one has %s and %s; make it two routes", before, rt.Path)
			}
		}
	}
	known := map[string]func(*yaml.Node){
		"methods": func(n *yaml.Node) {
			f.list(n, "methods", func(n *yaml.Node) {
				var m string
				value(f, &m, "a method", method)(n)
				rt.Methods = append(rt.Methods, m)
			})
		},
		"path":    path("path"),
		"backend": value(f, &rt.Backend, "backend", words),
		"parts": func(n *yaml.Node) {
			f.list(n, "parts", func(n *yaml.Node) { rt.Parts = append(rt.Parts, f.part(n)) })
		},
		"auth":          func(n *yaml.Node) { f.auth(n, &rt) },
		"timeout":       value(f, &rt.Timeout, "timeout", duration),
		"waits":         value(f, &rt.Waits, "waits", yes),
		"max_body":      value(f, &rt.MaxBody, "max_body", size),
		"audit":         value(f, &rt.Audit, "audit", yes),
		"command":       value(f, &rt.Command, "command", yes),
		"batch":         value(f, &rt.Batch, "batch", yes),
		"encoded_slash": value(f, &rt.EncodedSlash, "encoded_slash", yes),
		"pages":         value(f, &rt.Pages, "pages", yes),
		"limits": func(n *yaml.Node) {
			f.list(n, "limits", func(n *yaml.Node) {
				l, ok := f.limits[n.Value]
				if !ok {
					f.bad(n, "there is no limit %q in this file", n.Value)
				}

				rt.Limits = append(rt.Limits, l)
			})
		},
	}
	for _, m := range methods {
		known[strings.ToLower(m)] = func(n *yaml.Node) {
			rt.Methods = append(rt.Methods, m)
			path(strings.ToLower(m))(n)
		}
	}

	before := len(f.errs)
	f.fields(n, "a route", known)
	if len(f.errs) == before {
		if err := rt.check(); err != nil {
			f.bad(n, "%v", err)
		}
	}

	f.table.Routes = append(f.table.Routes, rt)
}

func (f *file) part(n *yaml.Node) (p compose.Part) {
	f.fields(n, "a part", map[string]func(*yaml.Node){
		"name":     value(f, &p.Name, "name", words),
		"get":      value(f, &p.Get, "get", words),
		"optional": value(f, &p.Optional, "optional", yes),
		"timeout":  value(f, &p.Timeout, "timeout", duration),
	})
	return p
}

// composite returns what composes the response of a route with Parts.
func (rt *Route) composite() compose.Route {
	return compose.Route{Path: rt.Path, Timeout: rt.Timeout, Parts: rt.Parts}
}

// auth reads open, token, or a list of roles.
func (f *file) auth(n *yaml.Node, rt *Route) {
	switch {
	case n.Kind == yaml.SequenceNode && len(n.Content) > 0:
		f.list(n, "auth", func(n *yaml.Node) {
			var role string
			value(f, &role, "a role", words)(n)
			rt.Roles = append(rt.Roles, role)
		})
	case n.Value == "open":
		rt.Open = true
	case n.Value != "token":
		f.bad(n, "auth must be open, token, or a list of roles")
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
	case rt.Parts != nil:
		return rt.composite().Check()
	}

	return nil
}
