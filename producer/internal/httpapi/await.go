package httpapi

import (
	"context"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/access"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/transport"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// parseAwait reads the Cqrs-Await header, which lists event types. The response is delayed until the command has caused
// such an event, directly or through reactors. parseAwait returns nil if the header is absent. Events of streams that
// the caller may not read are treated as if they did not exist.
func (h *Handler) parseAwait(call *api.Call) (*transport.Until, error) {
	events := api.SplitList(call.Request.Header.Values("Cqrs-Await"))
	if len(events) == 0 && len(call.Request.Header.Values("Cqrs-Await")) > 0 {
		return nil, api.Malformed("Cqrs-Await", "it names no event")
	}
	if len(events) == 0 {
		return nil, nil
	}

	readable := h.guard.ReadableAggregates(call.Request.Context())
	for _, name := range events {
		if _, err := aggregates.FindAppender(readable, name); err != nil {
			return nil, api.Malformed("Cqrs-Await",
				strings.TrimPrefix(err.Error(), event.ErrUnknownType.Error()+": ")+
					" (only the aggregate types that you may read count)")
		}
	}

	until := &transport.Until{Events: events, Types: readable}
	until.Visible = func(ctx context.Context, o wire.Outcome) bool {
		return o.Kind != event.Accepted || h.service.CanSeeStreamOf(ctx, o, access.Read)
	}
	if h.service.HasHistory() {
		until.History = h.service.Followed
	}

	return until, nil
}

// addAwaited adds the awaited event to the response of a command. last is the outcome that ended the wait. It may
// belong to a later command that a reactor sent. If that command was refused, addAwaited returns its problem.
func (h *Handler) addAwaited(
	ctx context.Context,
	sub submission,
	accepted *api.Accepted,
	last wire.Outcome,
	awaitedTypes []string,
) error {
	state := api.Null
	mayRead := h.service.CanSeeStreamOf(ctx, last, access.Read)
	if mayRead && sub.command.ReturnState {
		state = h.stateOf(ctx, h.guard.Aggregate(last.Aggregate), last)
	}

	if last.Kind == event.Accepted {
		awaitedIndex := slices.IndexFunc(last.Events, func(ref event.Ref) bool {
			return slices.Contains(awaitedTypes, ref.Type) && last.AddressOf(ref) == last.Address()
		})
		accepted.Awaited = &api.Awaited{
			Aggregate: last.Aggregate,
			Stream:    string(last.Stream),
			Type:      last.Events[awaitedIndex].Type,
			Sequence:  int64(last.Events[awaitedIndex].Version),
			Position:  last.SenderPosition().String(),
			Data:      h.eventData(ctx, last, awaitedIndex),
			State:     state,
		}
		return nil
	}

	problem := api.NewProblem(api.CodeRejected, "A command that followed from this one was rejected.")
	if mayRead && last.Kind == event.Rejected {
		problem = responseOf(last, state).problem
	}

	problem.Accepted = accepted
	return problem
}

// eventData renders the body of outcome.Events[index], or null if the caller may not see it.
func (h *Handler) eventData(ctx context.Context, outcome wire.Outcome, index int) []byte {
	stored := h.service.EventOfOutcome(ctx, outcome, index)
	if stored == nil {
		return api.Null
	}

	return api.EventOf(h.guard.Aggregate(outcome.Aggregate), stored).Data
}
