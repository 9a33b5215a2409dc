package proxy

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// checkLookalikes rejects a path that the backend could take for the path of a stricter route.
//
// Suppose that /admin requires a role, and that /{rest...} does not. The gateway matches /ADMIN, /admin/ and /admin;x
// with the second route, but Express serves /admin for the first two of these paths, and Tomcat does for the third.
func (rt *route) checkLookalikes(method string, segments []string) error {
	if rt.backend == nil || rt.backend.service == nil {
		return nil
	}

	if method == http.MethodHead {
		method = http.MethodGet
	}

	for _, other := range rt.backend.service.routes {
		if !slices.Contains(other.Methods, method) || !other.isStricterThan(rt) {
			continue
		}
		// If the other route matches the path as it is, the router has preferred rt because rt is more specific.
		if other.matches(segments, func(a, b string) bool { return a == b }) {
			continue
		}

		for _, reading := range rt.lenientReadings(segments) {
			if other.matches(reading, strings.EqualFold) {
				cause := fmt.Errorf("the backend could take the path for %s of %s", other.Path, other.source)
				return api.NewProblem(api.CodeMalformed,
					"The path is another spelling of a route's path. Check its case, "+
						"its trailing slash, and its special characters. If the path is correct, the gateway needs a "+
						"route for exactly this path, with the same checks as that route.").Because(cause)
			}
		}
	}

	return nil
}

// lenientReadings returns the paths that a lenient server may see in the segments of a request to the route. Such a
// server decodes slashes, ignores matrix parameters and empty segments, and ignores a trailing slash.
func (rt *route) lenientReadings(segments []string) [][]string {
	var withoutSlash []string
	for segment := range strings.SplitSeq(strings.Join(segments, "/"), "/") {
		if name, _, _ := strings.Cut(segment, ";"); name != "" {
			withoutSlash = append(withoutSlash, name)
		}
	}

	withSlash := append(slices.Clone(withoutSlash), "")
	switch {
	case strings.HasSuffix(rt.Path, "...}"), len(withoutSlash) > len(segments):
		return [][]string{withoutSlash, withSlash}
	case strings.HasSuffix(rt.Path, "/"): // the route itself determines whether its paths end in a slash
		return [][]string{withSlash}
	}

	return [][]string{withoutSlash}
}

// matches reports whether the route's path matches the segments. equal compares a literal segment.
func (rt *Route) matches(segments []string, equal func(a, b string) bool) bool {
	patterns := strings.Split(rt.Path[1:], "/")
	for i, pattern := range patterns {
		switch {
		case i == len(segments):
			return false
		case strings.HasSuffix(pattern, "...}"):
			return true
		case strings.HasPrefix(pattern, "{"):
			if segments[i] == "" {
				return false
			}
		case !equal(pattern, segments[i]):
			return false
		}
	}

	return len(patterns) == len(segments)
}

// isStricterThan reports whether the route has a check that a caller could avoid by using the other route.
func (rt *route) isStricterThan(other *route) bool {
	return rt.excludesCallersOf(other) ||
		!isSubset(rt.Limits, other.Limits) ||
		rt.Audit && !other.Audit ||
		rt.Pages && !other.Pages ||
		!rt.Public && other.Public
}

// excludesCallersOf reports whether the route rejects a caller whom the other route admits.
func (rt *route) excludesCallersOf(other *route) bool {
	needsLogin := func(r *route) bool { return !r.Open && !r.OptionalLogin }
	admitsMoreRoles := len(other.Roles) == 0 || !isSubset(other.Roles, rt.Roles)
	return needsLogin(rt) && !needsLogin(other) || len(rt.Roles) > 0 && admitsMoreRoles
}

func isSubset[T comparable](items, set []T) bool {
	return !slices.ContainsFunc(items, func(item T) bool { return !slices.Contains(set, item) })
}
