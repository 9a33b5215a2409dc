package wire

import (
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
)

// MaxAssignment is the maximum length of the text form of an [Assignment], in bytes.
const MaxAssignment = 320

// Assignment records which variant of an experiment applies to a command, an event or an outcome. Its text form, such
// as "checkout=v2@ada", is the value of the record header cqrs-variant.
type Assignment struct {
	// Experiment is the experiment's ID.
	Experiment string
	// Variant is the name of the assigned variant.
	Variant string
	// Unit identifies the customer or other entity that was assigned to the variant. It is empty if it was not
	// recorded.
	Unit string
}

// String returns the text form, "<experiment>=<variant>[@<unit>]".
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

// StreamAssignment returns the text form of the assignment that an event gives to its stream, or "" if it gives none.
// A transaction gives its assignment only to its target, because its other streams can belong to other units or
// aggregate types.
func StreamAssignment(e *event.Envelope) string {
	if e.Variant == "" || e.Target() != e.Address() {
		return ""
	}

	return e.Variant
}

// DefaultVariants names the default variant of each aggregate type of a log, such as "course=v2,student=v1". Outcomes
// record it, because a later release can have other defaults, and must know which variant has decided a command.
type DefaultVariants string

// With returns d with the default variant of another aggregate type.
func (d DefaultVariants) With(aggregate, variant string) DefaultVariants {
	if d != "" {
		d += ","
	}

	return d + DefaultVariants(aggregate+"="+variant)
}

// Of returns the default variant of an aggregate type, or "" if it is not recorded.
func (d DefaultVariants) Of(aggregate string) string {
	for pair := range strings.SplitSeq(string(d), ",") {
		if name, variant, _ := strings.Cut(pair, "="); name == aggregate {
			return variant
		}
	}

	return ""
}
