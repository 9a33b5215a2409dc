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

// onlyOwn reports whether a principal is a customer, not someone who serves customers. Customers are always their own
// unit; otherwise they could choose the variant that suits them best.
func (h *Handler) onlyOwn(p principal.Principal, t *aggregates.Type) bool {
	return p.Kind == principal.User && h.service.Scope(p, t.Plural+".read") == policy.Own
}

// assign sets the variant of a command to the one that its unit sees. The signature covers the variant, so the command
// must be signed afterwards. where names the header or field with the unit. An experiment never makes a command fail,
// but a malformed unit is the caller's mistake.
func (h *Handler) assign(ctx context.Context, s *submission, where, unit string) error {
	if unit != "" {
		if err := event.CheckStreamID(event.StreamID(unit)); err != nil {
			return apicore.Malformed(where, apicore.ValidationMessage(err))
		}
	}

	if h.cfg.Assigner == nil || !h.cfg.Assigner.Tries(s.aggregate.Name) {
		return nil
	}

	who := s.aggregate.Caller(principal.FromContext(ctx))
	if h.onlyOwn(who, s.aggregate) {
		unit = who.ID
	}

	tenant, _ := s.aggregate.Tenant(ctx) // without one, the command fails anyway
	within := func(id string) string {   // the same ID in two tenants is two units
		if id == "" || tenant == "" {
			return id
		}

		return tenant + "/" + id
	}
	units := Units{
		Stream:   within(string(s.command.Stream)),
		Customer: func() string { return within(cmp.Or(s.owner(), unit)) },
	}
	if who.Kind == principal.User {
		units.User = within(who.ID)
	}

	s.command.Variant = h.cfg.Assigner.Assign(s.aggregate.Name, units)
	return nil
}

// owner returns the owner that the command's body gives the stream; empty if there is none, or if it is not a valid ID.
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
	Assign(aggregate string, of Units) string
}

// Units are the IDs by which a command can be assigned a variant; each is empty if it is not known.
type Units struct {
	Stream, User string
	// Customer has to decode the command.
	Customer func() string
}
