package commandapi

import (
	"cmp"
	"context"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/http/api/apicore"
	"github.com/cqrsflow/cqrsflow/internal/security/policy"
)

// UnitHeader names the customer that a command is for, if its body does not.
const UnitHeader = "Cqrs-Unit"

// isCustomer reports whether a principal is a user who may read only their own streams, unlike staff. A customer is
// always their own unit, because they could otherwise choose their variant.
func (h *Handler) isCustomer(p principal.Principal, t *aggregates.Type) bool {
	return p.Kind == principal.User && h.service.Scope(p, t.Plural+".read") == policy.Own
}

// assign sets the variant of a command to the variant of its unit. The signature covers the variant, so the command
// must be signed afterwards. unitField names the header or field that contains the unit. An experiment never makes a
// command fail, but a malformed unit is the caller's mistake.
func (h *Handler) assign(ctx context.Context, s *submission, unitField, unit string) error {
	if unit != "" {
		if err := event.CheckStreamID(event.StreamID(unit)); err != nil {
			return apicore.Malformed(unitField, apicore.ValidationMessage(err))
		}
	}

	if h.cfg.Assigner == nil || !h.cfg.Assigner.Tries(s.aggregate.Name) {
		return nil
	}

	caller := s.aggregate.Caller(principal.FromContext(ctx))
	if h.isCustomer(caller, s.aggregate) {
		unit = caller.ID
	}

	tenant, _ := s.aggregate.Tenant(ctx) // a command without a required tenant fails anyway

	// The same ID in two tenants is two units.
	withTenant := func(id string) string {
		if id == "" || tenant == "" {
			return id
		}

		return tenant + "/" + id
	}
	units := Units{
		Stream:   withTenant(string(s.command.Stream)),
		Customer: func() string { return withTenant(cmp.Or(s.owner(), unit)) },
	}
	if caller.Kind == principal.User {
		units.User = withTenant(caller.ID)
	}

	s.command.Variant = h.cfg.Assigner.Assign(s.aggregate.Name, units)
	return nil
}

// owner returns the owner that the command's body sets for the stream. It returns "" if the body has no owner, or if
// the owner is not a valid ID.
func (s *submission) owner() string {
	body, err := s.aggregate.Codec.DecodeCommand(s.command.Type, s.contentType, s.body)
	if err != nil {
		return ""
	}

	owner := s.aggregate.Owner(body)
	if event.CheckStreamID(event.StreamID(owner)) != nil {
		return ""
	}

	return owner
}

// Assigner chooses variants. It never blocks, and is safe for concurrent use.
type Assigner interface {
	// Tries reports whether any command to the aggregate type may get a variant.
	Tries(aggregate string) bool
	// Assign returns the assignment of a command as text, or "" for none.
	Assign(aggregate string, units Units) string
}

// Units are the IDs by which a command can be assigned a variant. An unknown ID is empty.
type Units struct {
	Stream, User string
	// Customer is a function, because it must decode the command.
	Customer func() string
}
