package apitest

import (
	"testing"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// Assigner is an api.Assigner for the aggregate type order, with one kind of unit.
type Assigner struct{ Kind string }

// Tries reports whether the aggregate type is order.
func (x *Assigner) Tries(aggregate string) bool { return aggregate == "order" }

// Assign assigns every unit of its kind to the variant v2 of the experiment ship.
func (x *Assigner) Assign(_ string, of api.Units) string {
	if u := map[string]string{"customer": of.Customer(), "stream": of.Stream, "user": of.User}[x.Kind]; u != "" {
		return "ship=v2@" + u
	}

	return ""
}

// IsSticky reports whether the experiment is ship.
func (x *Assigner) IsSticky(_, experiment string) bool { return experiment == "ship" }

// WithAssigner returns a fixture with an Assigner whose units are customers.
func WithAssigner(t *testing.T, changes ...func(*Setup)) (*Fixture, *Assigner) {
	t.Helper()
	x := &Assigner{Kind: "customer"}
	return New(t, append(changes, func(c *Setup) { c.Assigner = x })...), x
}
