//go:build linux && (integration || full)

package growth

import (
	"regexp"
	"slices"
)

// group is a list of cases that run in order on one system, and whose data grows in one dimension.
type group struct {
	name string
	// application selects the parts of the program.
	application string
	// size is the usual size, in unit.
	size  int
	unit  string
	steps []step
}

// step is something that users do, with a call for each interface through which they can do it.
type step struct {
	name string
	kind kind
	// isNeeded means that later steps need its data, so that it also runs if only they are selected.
	isNeeded bool
	// exception is the reason why the step may exceed its limit.
	exception string
	calls     []call
}

// kind determines how much more a case may cost at the larger size.
type kind struct {
	name  string
	limit float64
	// isRepeated means that a call leaves no work behind, and that its cost is the mean of several calls.
	isRepeated bool
}

var (
	pageKind  = kind{name: "page", limit: 2, isRepeated: true}
	wholeKind = kind{name: "job", limit: 12, isRepeated: true}
	jobKind   = kind{name: "job", limit: 12}
)

// page returns a step whose work should not depend on the size.
func page(name string, calls ...[]call) step {
	return step{name: name, kind: pageKind, calls: slices.Concat(calls...)}
}

// job returns a step whose work is proportional to the size. It runs once, and lasts until the system is idle.
func job(name string, calls ...[]call) step {
	return step{name: name, kind: jobKind, calls: slices.Concat(calls...)}
}

// fill returns a job that creates data for later steps.
func fill(name string, calls ...[]call) step {
	return step{name: name, kind: jobKind, isNeeded: true, calls: slices.Concat(calls...)}
}

// whole returns a job that can be repeated, such as reading a whole state.
func whole(name string, calls ...[]call) step {
	return step{name: name, kind: wholeKind, calls: slices.Concat(calls...)}
}

func (s step) because(reason string) step {
	s.exception = reason
	return s
}

// benchCase is one call of a step. Its name is GROUP/STEP/INTERFACE.
type benchCase struct {
	name      string
	kind      kind
	exception string
	run       func(*system)
}

// selectCases returns the cases that match, and the earlier cases that they need.
func (g group) selectCases(pattern *regexp.Regexp) []benchCase {
	var cases []benchCase
	var end int
	for _, s := range g.steps {
		for _, c := range s.calls {
			name := g.name + "/" + s.name + "/" + c.via
			isSelected := pattern.MatchString(name)
			if isSelected || s.isNeeded {
				cases = append(cases, benchCase{name: name, kind: s.kind, exception: s.exception, run: c.run})
			}
			if isSelected {
				end = len(cases)
			}
		}
	}

	return cases[:end]
}
