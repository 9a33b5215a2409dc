package program

import (
	"strings"
)

// addComposite adds a composite route. It comes after lists and queries, whose paths it must not take.
func (r *resolver) addComposite(p Part) error {
	if p.Composite == nil {
		return nil
	}

	c := *p.Composite
	segments, err := splitPath(c.Path, "composite route")
	if err != nil {
		return err
	}

	if err := c.Check(); err != nil {
		return configErrorf("%w", err)
	}

	for _, taken := range append(r.set.Paths(), r.builtinPaths...) {
		// commands are sent with POST
		if !strings.HasSuffix(taken, "{command}") && overlap(strings.Split(taken, "/"), segments) {
			return configErrorf("the composite route %s needs another path: %s could answer the same request", c.Path, taken)
		}
	}

	for _, other := range r.set.Composites {
		if overlap(strings.Split(other.Path, "/"), segments) {
			return configErrorf("the composite routes %s and %s could both answer the same request: change one of the paths",
				other.Path, c.Path)
		}
	}

	r.set.Composites = append(r.set.Composites, c)
	return nil
}
