package event

import "strings"

// MaxAssignment is the longest text form of an Assignment, in bytes.
const MaxAssignment = 320

// Assignment identifies the variant of an experiment that a command, event or outcome belongs to, and the unit that
// it was assigned to. Its text form, "checkout=v2@ada", is the value of their header cqrs-variant.
type Assignment struct {
	// Experiment is the experiment's ID.
	Experiment string
	Variant    string
	// Unit is the customer, or whatever else was assigned; empty where it is not recorded.
	Unit string
}

// String returns the text form.
func (a Assignment) String() string {
	s := a.Experiment + "=" + a.Variant
	if a.Unit != "" {
		s += "@" + a.Unit
	}

	return s
}

// ParseAssignment parses the text form. It reports false if s is not an assignment.
func ParseAssignment(s string) (a Assignment, ok bool) {
	if len(s) > MaxAssignment {
		return Assignment{}, false
	}

	a.Experiment, a.Variant, ok = strings.Cut(s, "=")
	a.Variant, a.Unit, _ = strings.Cut(a.Variant, "@")
	return a, ok && a.Experiment != "" && a.Variant != ""
}
