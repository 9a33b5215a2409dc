package program

import (
	"strings"
)

// addComposite adds the entry's composite route, if there is one. Such a route combines the responses of several other
// routes. addComposite must run after the lists and queries were added, because the route must not use their paths.
func (r *resolver) addComposite(entry Entry) error {
	if entry.Composite == nil {
		return nil
	}

	route := *entry.Composite
	segments, err := splitPath(route.Path, "composite route")
	if err != nil {
		return err
	}

	if err := route.Check(); err != nil {
		return configErrorf("%w", err)
	}

	for _, taken := range append(r.catalog.queryPaths(), r.builtinPaths...) {
		if overlap(strings.Split(taken, "/"), segments) {
			return configErrorf("the composite route %s needs another path: %s could match the same request",
				route.Path, taken)
		}
	}

	for _, other := range r.catalog.Composites {
		if overlap(strings.Split(other.Path, "/"), segments) {
			return configErrorf(
				"the composite routes %s and %s could both match the same request: change one of the paths",
				other.Path, route.Path)
		}
	}

	r.catalog.Composites = append(r.catalog.Composites, route)
	return nil
}
