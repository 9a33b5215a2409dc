package httpapi

import (
	"cmp"
	"context"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// This file assigns commands to the variants of experiments (A/B tests). The "unit" of an experiment is the customer,
// user or stream that always gets the same variant.

// isCustomer reports whether a principal is a user who may not read all streams, unlike staff. The unit of such
// a user is always the user's ID. If customers could name another unit, they could choose their variant.
func (h *Handler) isCustomer(p principal.Principal, t *aggregates.Type) bool {
	return p.Kind == principal.User && !h.service.Scope(p, t.Plural+".read").IsAll()
}

// assign sets the variant of a command to the variant of its unit. The signature covers the variant, so the command
// must be signed afterwards. unitField names the header or field that contains the unit, for error messages. An
// experiment never makes a command fail, but a malformed unit is the caller's mistake.
func (h *Handler) assign(ctx context.Context, sub *submission, unitField, unit string) error {
	if unit != "" {
		if err := event.CheckStreamID(event.StreamID(unit)); err != nil {
			return api.Malformed(unitField, api.ValidationMessage(err))
		}
	}

	if h.cfg.Assigner == nil || !h.cfg.Assigner.Tries(sub.aggregate.Name) {
		return nil
	}

	caller := sub.aggregate.Caller(principal.FromContext(ctx))
	customer := func() string { return cmp.Or(sub.owner(), unit) }
	if h.isCustomer(caller, sub.aggregate) {
		customer = func() string { return caller.ID }
	}

	tenant, _ := sub.aggregate.Tenant(ctx) // if a required tenant is missing, the command fails elsewhere

	// The same ID in two tenants is two units.
	withTenant := func(id string) string {
		if id == "" || tenant == "" {
			return id
		}

		return tenant + "/" + id
	}
	units := api.Units{
		Stream:   withTenant(string(sub.command.Stream)),
		Customer: func() string { return withTenant(customer()) },
	}
	if caller.Kind == principal.User {
		units.User = withTenant(caller.ID)
	}

	sub.command.Variant = h.cfg.Assigner.Assign(sub.aggregate.Name, units)
	return nil
}

// owner returns the owner that the command's body sets for the stream. It returns "" if the body has no owner, or if
// the owner is not a valid ID.
func (s *submission) owner() string {
	body, err := s.aggregate.Codec.DecodeCommand(s.command.Type, s.contentType, s.body)
	if err != nil {
		return ""
	}

	owners := s.aggregate.Assigned(body)[aggregates.Owner]
	if len(owners) != 1 || event.CheckStreamID(owners[0]) != nil {
		return ""
	}

	return owners[0]
}
