package api

import (
	"context"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
)

// This file assigns commands and previews to the variants of experiments (A/B tests). The "unit" of an experiment is
// the customer, user or stream that always gets the same variant.

// Assigner chooses the variant of an experiment that decides a command. It never blocks, and is safe for concurrent
// use.
type Assigner interface {
	// Tries reports whether any command to the aggregate type may get a variant.
	Tries(aggregate string) bool
	// Assign returns the assignment of a command as text, or "" for none.
	Assign(aggregate string, units Units) string
	// IsSticky reports whether the streams of an aggregate type currently keep their assignments to an experiment.
	IsSticky(aggregate, experiment string) bool
}

// Units are the IDs by which a command can be assigned a variant. An unknown ID is empty.
type Units struct {
	Stream, User string
	// Customer is a function, because finding the customer requires decoding the command, which is often unnecessary.
	Customer func() string
}

// CheckUnit returns a problem about a header or a field unless it is empty or names a valid unit.
func CheckUnit(name, unit string) error {
	if err := event.CheckStreamID(event.StreamID(unit)); unit != "" && err != nil {
		return Malformed(name, ValidationMessage(err))
	}

	return nil
}

// UnitsOf returns the units of a command that the caller in ctx sends to a stream. customer returns the customer whom
// the request names. A user who may not read all streams is always the customer, and so cannot choose a variant.
func UnitsOf(
	ctx context.Context, typ *aggregates.Type, stream event.StreamID, readsAll bool, customer func() string,
) Units {
	tenant, _ := typ.Tenant(ctx) // if a required tenant is missing, the request fails elsewhere

	// The same ID in two tenants is two units.
	withTenant := func(id string) string {
		if id == "" || tenant == "" {
			return id
		}

		return tenant + "/" + id
	}
	units := Units{Stream: withTenant(string(stream)), Customer: func() string { return withTenant(customer()) }}
	if caller := typ.Caller(principal.FromContext(ctx)); caller.Kind == principal.User {
		units.User = withTenant(caller.ID)
		if !readsAll {
			customer = func() string { return caller.ID }
		}
	}

	return units
}
