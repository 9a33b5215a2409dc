package versioncheck

import (
	"fmt"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
)

// Result is what a check has found. Each text is a line for the operator.
type Result struct {
	// Compared describes the data that was compared to its end. LeftOut describes the data that no comparison can
	// decide, and Unchecked the data that was not compared this time.
	Compared, LeftOut, Unchecked []string
	Differences                  []Difference
	// Stale names the read models whose versions with the program's number differ, but can be discarded.
	Stale []string
	// NewModels names the read models that no deployed release has filled.
	NewModels []string
	// UncomparedLogs names the logs whose latest states are only in the local stores of the processors.
	UncomparedLogs []string
}

// Difference is a reason to refuse a release.
type Difference struct {
	// Name is that of the aggregate type or the read model. Summary says what differs, and how to correct it.
	Name, Summary string
	// Details has examples and possible causes.
	Details []string
}

func (r *Result) add(other Result) {
	r.Compared = append(r.Compared, other.Compared...)
	r.LeftOut = append(r.LeftOut, other.LeftOut...)
	r.Unchecked = append(r.Unchecked, other.Unchecked...)
	r.Differences = append(r.Differences, other.Differences...)
	r.Stale = append(r.Stale, other.Stale...)
	r.UncomparedLogs = append(r.UncomparedLogs, other.UncomparedLogs...)
}

// String returns the report on a release that has passed. It is empty if the system has no data to compare.
func (r Result) String() string {
	var accepted []string
	for _, d := range r.Differences {
		what, _, _ := strings.Cut(d.Summary, ": ")
		accepted = append(accepted, what)
	}

	return section("Compared with what this release computes:", r.Compared) + section("Left out:", r.LeftOut) +
		section("NOT compared:", r.Unchecked) + section("Accepted differences:", accepted)
}

// section returns a title and its lines, or nothing if there are none.
func section(title string, lines []string) string {
	if len(lines) == 0 {
		return ""
	}

	return title + "\n  " + strings.Join(lines, "\n  ") + "\n"
}

// Refusal returns an error that names the differences and each way out, unless the operator has accepted them all. An
// acceptance names the executable, so that a value which stays in a configuration cannot accept a later mistake.
func (r Result) Refusal(executable string, accepted []string) error {
	var lines, needed []string
	for _, d := range r.Differences {
		needed = append(needed, d.Name+"@"+executable)
		lines = append(lines, strings.Join(append([]string{d.Summary}, d.Details...), "\n    "))
	}

	if !slices.ContainsFunc(needed, func(value string) bool { return !slices.Contains(accepted, value) }) {
		return nil
	}

	slices.Sort(needed)
	return fmt.Errorf("%w: %sA higher number rebuilds the stored data. If the change is a mistake, undo it. If the "+
		"stored data is to stay as it is, run `cqrsflow migrate --accept %s` (Helm: migrate.accept)", event.ErrConfig,
		section("this release gets other results from the recorded events than the stored data contains:", lines),
		strings.Join(slices.Compact(needed), ","))
}

// Incomplete returns an error that names the unchecked data and each way out, or nil.
func (r Result) Incomplete() error {
	if len(r.Unchecked) == 0 {
		return nil
	}

	return fmt.Errorf("%w: %sRemove the cause, or repeat `cqrsflow migrate` with a longer --compare-timeout "+
		"(Helm: migrate.compareTimeout). To deploy without the rest of the comparison, repeat it with "+
		"--accept-partial (Helm: migrate.acceptPartial)", event.ErrConfig,
		section("this release could not be compared with all stored data. This is left:", r.Unchecked))
}
