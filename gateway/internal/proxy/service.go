package proxy

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
)

// service is a server behind one or more custom backends. Its routes are compared with each other, because a caller
// must not reach the paths of a strict route through a less strict one.
type service struct{ routes []*route }

// services contains the services by host and port.
type services map[string]*service

// at returns the service at the address of a backend, and creates it if necessary.
func (s services) at(address *url.URL) *service {
	defaultPorts := map[string]string{"http": "80", "https": "443"}
	key := net.JoinHostPort(strings.ToLower(address.Hostname()), cmp.Or(address.Port(), defaultPorts[address.Scheme]))
	if s[key] == nil {
		s[key] = &service{}
	}

	return s[key]
}

// checkBypasses returns an error for each route that needs a login or a role, and whose paths a more general route
// forwards for other callers. That happens if the strict route lacks a method, or if the routes have different
// prefixes.
func (s services) checkBypasses(r *router) error {
	const maxErrors = 100 // each pair of routes can have one
	var errs []error
	for _, key := range slices.Sorted(maps.Keys(s)) {
		for _, strict := range s[key].routes {
			for _, general := range s[key].routes {
				if err := checkBypass(r, strict, general); err != nil {
					errs = append(errs, err)
				}
				if len(errs) == maxErrors {
					return errors.Join(errs...)
				}
			}
		}
	}

	return errors.Join(errs...)
}

func checkBypass(r *router, strict, general *route) error {
	isMoreSpecific := slices.CompareFunc(strict.servicePattern, general.servicePattern, compareGenerality) < 0
	if !isMoreSpecific || !strict.excludesCallersOf(general) {
		return nil
	}

	common, overlaps := intersect(strict.servicePattern, general.servicePattern)
	if !overlaps {
		return nil
	}

	path := general.backend.StripPrefix + strings.TrimPrefix("/"+strings.Join(common, "/"), general.backend.url.Path)
	var bypassing []string
	for _, method := range general.Methods {
		// It is common that everyone may read what only some may change.
		restrictsOnlyChanges := method == http.MethodGet && !slices.Contains(strict.Methods, method)
		if !restrictsOnlyChanges && r.leadsTo(general, method, path) {
			bypassing = append(bypassing, method)
		}
	}

	if len(bypassing) == 0 {
		return nil
	}

	return fmt.Errorf("%w: %s: callers can avoid the auth of the route %s, because %s of %s forwards the same paths "+
		"to the same service; add a route with path: %q, methods: [%s] and the auth that these requests need",
		event.ErrConfig, strict.source, strict.Path, general.Path, general.source, path, strings.Join(bypassing, ", "))
}

// add records a route to the service.
func (s *service) add(rt *route) {
	path := rt.backend.url.Path + strings.TrimPrefix(rt.Path, rt.backend.StripPrefix)
	rt.servicePattern = strings.Split(strings.TrimPrefix(path, "/"), "/")
	s.routes = append(s.routes, rt)
}

// The kinds of segments in the path of a route, in the router's order of preference.
const (
	literalSegment = iota
	variableSegment
	restSegment
)

func kindOf(segment string) int {
	switch {
	case strings.HasSuffix(segment, "...}"):
		return restSegment
	case strings.HasPrefix(segment, "{"):
		return variableSegment
	}

	return literalSegment
}

func compareGenerality(a, b string) int { return cmp.Compare(kindOf(a), kindOf(b)) }

// intersect returns the pattern of the paths that match both patterns, and whether there are such paths. It ignores
// case, as many servers do. The result has the spelling of b, so that the router can match it with the route of b.
func intersect(a, b []string) (common []string, overlaps bool) {
	for i := range min(len(a), len(b)) {
		switch {
		case kindOf(a[i]) == restSegment:
			return append(common, b[i:]...), true
		case kindOf(b[i]) == restSegment:
			return append(common, a[i:]...), true
		case kindOf(a[i]) == variableSegment, strings.EqualFold(a[i], b[i]):
			common = append(common, b[i])
		case kindOf(b[i]) == variableSegment:
			common = append(common, a[i])
		default:
			return nil, false
		}
	}

	return common, len(a) == len(b)
}

// leadsTo reports whether the router chooses the route for a request whose path matches the pattern.
func (r *router) leadsTo(rt *route, method, pattern string) bool {
	// A variable serves as its own example, because no literal segment contains braces.
	segments := strings.Split(strings.TrimPrefix(pattern, "/"), "/")
	examples := [][]string{segments}
	if last := segments[len(segments)-1]; kindOf(last) == restSegment {
		examples = append(examples, slices.Concat(segments, slices.Repeat([]string{last}, longPathSegments)))
	}

	return slices.ContainsFunc(examples, func(example []string) bool {
		found, err := r.find(method, example)
		return err == nil && found == rt
	})
}

// longPathSegments makes an example of {name...} so long that in practice only such a variable matches it.
const longPathSegments = 32
