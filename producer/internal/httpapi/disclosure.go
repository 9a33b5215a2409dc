package httpapi

import (
	"bytes"
	"context"
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/access"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
)

// This file removes the parts of outcomes and events that the query service hides from a caller.

// withheldBody is the value of api.Sent.Withheld.
const withheldBody = "The body is not shown, because it can contain personal data that has been erased."

// logHasPersonalData reports whether an aggregate type, or another member of its boundary, has personal fields. The
// bodies of such commands are never served. They are clear text in Kafka and have no marks, and an erasure does not
// find rejected commands, so there is no way to tell which bodies contain erased data.
func (h *Handler) logHasPersonalData(typ *aggregates.Type) bool {
	return slices.ContainsFunc(h.cfg.Aggregates, func(member *aggregates.Type) bool {
		return member.Personal && member.Log() == typ.Log()
	})
}

// disclosedState renders the state after a recorded command, or null if the caller may not see it.
func (h *Handler) disclosedState(
	ctx context.Context,
	call *api.Call,
	req reads.Request,
	o wire.Outcome,
) ([]byte, error) {
	state, err := h.service.RecordedState(ctx, req, call.PathStream(), o)
	if err != nil {
		return nil, err
	}

	return h.renderState(call.Aggregate, o, func() (any, error) { return state, nil }), nil
}

// disclosedResponse is like responseOf, but leaves out the events and versions of streams that the caller may not read.
func (h *Handler) disclosedResponse(ctx context.Context, outcome wire.Outcome, state []byte) response {
	resp := responseOf(outcome, state)
	if resp.accepted != nil {
		resp.accepted.Events = h.disclosedRefs(ctx, outcome)
		return resp
	}

	if !h.guard.HasPolicies() || resp.problem.Version == nil {
		return resp
	}

	hasState := !bytes.Equal(state, api.Null)
	if hasState || h.service.CanSeeStreamOf(ctx, outcome, access.Read) {
		return resp
	}

	resp.problem.Version = nil
	if outcome.Kind == event.Conflict { // the processor's message contains the version
		resp.problem.Detail = "The stream does not have the expected version."
	}

	return resp
}

// disclosedRefs returns the events of an outcome, without the events in other streams that the caller may not read.
func (h *Handler) disclosedRefs(ctx context.Context, outcome wire.Outcome) []api.EventRef {
	inOtherStream := func(ref event.Ref) bool { return outcome.AddressOf(ref) != outcome.Address() }
	if !h.guard.HasPolicies() || !slices.ContainsFunc(outcome.Events, inOtherStream) {
		return refsOf(&outcome)
	}

	// A permission check may read the stream's relations from the history. One timeout covers all these reads.
	ctx, cancel := context.WithTimeout(ctx, reads.LookupTimeout)
	defer cancel()
	readable := map[event.Address]bool{outcome.Address(): true}
	for _, ref := range outcome.Events {
		address := outcome.AddressOf(ref)
		if _, checked := readable[address]; !checked {
			readable[address] = h.service.CanSeeStreamOf(ctx, outcome.ForStream(address), access.Read)
		}
	}

	outcome.Events = slices.DeleteFunc(slices.Clone(outcome.Events), func(ref event.Ref) bool {
		return !readable[outcome.AddressOf(ref)]
	})
	return refsOf(&outcome)
}
