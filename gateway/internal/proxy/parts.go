package proxy

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/http/compose"
)

// checkParts returns an error for each part of a composite route whose path matches no GET route.
func (g *Gateway) checkParts() error {
	var errs []error
	for _, composite := range g.cfg.Table.Routes {
		for _, part := range composite.Parts {
			servesPart := func(rt Route) bool {
				// The application's own composite routes must not prevent a gateway from running without some roles.
				isAvailable := composite.builtin || rt.Parts != nil || g.backends[rt.Backend] != nil
				return isAvailable && rt.mayServe(part)
			}
			if !slices.ContainsFunc(g.cfg.Table.Routes, servesPart) {
				errs = append(errs, fmt.Errorf("%w: %s: the part %q of the route %s requests %s, which matches no GET "+
					"route with a configured backend; correct the path, or add a route for it",
					event.ErrConfig, composite.source, part.Name, composite.Path, part.Get))
			}
		}
	}

	return errors.Join(errs...)
}

// mayServe reports whether the route matches the part for some values of the part's placeholders.
func (rt *Route) mayServe(part compose.Part) bool {
	path, _, _ := strings.Cut(part.Get, "?")
	mayEqual := func(literal, segment string) bool {
		decoded, err := url.PathUnescape(segment)
		return strings.Contains(segment, "{") || err == nil && decoded == literal
	}
	return slices.Contains(rt.Methods, http.MethodGet) && rt.matches(strings.Split(path[1:], "/"), mayEqual)
}
