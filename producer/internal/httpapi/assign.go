package httpapi

import (
	"cmp"
	"context"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
)

// assign sets the variant of a command to the variant of its unit. The signature covers the variant, so the command
// must be signed afterwards. unitField names the header or field that contains the unit, for error messages. An
// experiment never makes a command fail, but a malformed unit is the caller's mistake.
func (h *Handler) assign(ctx context.Context, sub *submission, unitField, unit string) error {
	if err := api.CheckUnit(unitField, unit); err != nil {
		return err
	}
	if h.cfg.Assigner == nil || !h.cfg.Assigner.Tries(sub.aggregate.Name) {
		return nil
	}

	scope := h.guard.Scope(sub.aggregate.Caller(principal.FromContext(ctx)), sub.aggregate.Plural+".read")
	customer := func() string { return cmp.Or(sub.owner(), unit) }
	units := api.UnitsOf(ctx, sub.aggregate, sub.command.Stream, scope.IsAll(), customer)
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
