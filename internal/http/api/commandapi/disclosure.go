package commandapi

import (
	"bytes"
	"context"
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/http/api/apicore"
	"github.com/cqrsflow/cqrsflow/internal/readside/queryservice"
)

// This file removes the parts of outcomes and events that the query service hides from a caller.

// disclosedState renders the state after a recorded command, or null if the caller may not see it.
func (h *Handler) disclosedState(
	ctx context.Context,
	c *apicore.Call,
	req queryservice.Request,
	o event.Outcome,
) ([]byte, error) {
	state, err := h.service.RecordedState(ctx, req, c.PathStream(), o)
	if err != nil {
		return nil, err
	}

	return h.shown(ctx, c.Aggregate, o, func() (any, error) { return state, nil }), nil
}

// disclosedAnswer is answerOf without the versions of streams that the caller may not read.
func (h *Handler) disclosedAnswer(ctx context.Context, o event.Outcome, state []byte) answer {
	ans := answerOf(o, state)
	if ans.accepted != nil {
		ans.accepted.Events = h.disclosedRefs(ctx, o)
		return ans
	}

	hasState := !bytes.Equal(state, apicore.Null)
	if !h.service.HasPolicies() || ans.problem.Version == nil || hasState ||
		h.service.CanSeeStreamOf(ctx, o, queryservice.Read) {
		return ans
	}

	ans.problem.Version = nil
	if o.Kind == event.Conflict { // the processor's message has the version
		ans.problem.Detail = "The stream does not have the expected version."
	}

	return ans
}

// disclosedRefs returns the events of an outcome, without those in other streams that the caller may not read.
func (h *Handler) disclosedRefs(ctx context.Context, o event.Outcome) []apicore.EventRef {
	inOtherStream := func(r event.Ref) bool { return o.AddressOf(r) != o.Address() }
	if !h.service.HasPolicies() || !slices.ContainsFunc(o.Events, inOtherStream) {
		return refsOf(&o)
	}

	// for all owners that have to be read from the history
	ctx, cancel := context.WithTimeout(ctx, queryservice.LookupTimeout)
	defer cancel()
	readable := map[event.Address]bool{o.Address(): true}
	for _, r := range o.Events {
		address := o.AddressOf(r)
		if _, checked := readable[address]; !checked {
			readable[address] = h.service.CanSeeStreamOf(ctx, o.ForStream(address), queryservice.Read)
		}
	}

	o.Events = slices.DeleteFunc(slices.Clone(o.Events), func(r event.Ref) bool { return !readable[o.AddressOf(r)] })
	return refsOf(&o)
}
