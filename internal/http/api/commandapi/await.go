package commandapi

import (
	"context"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/http/api/apicore"
	"github.com/cqrsflow/cqrsflow/internal/readside/queryservice"
	"github.com/cqrsflow/cqrsflow/internal/readside/readstore"
	"github.com/cqrsflow/cqrsflow/internal/wire"
	"github.com/cqrsflow/cqrsflow/internal/wire/transport"
)

// parseAwait reads the Cqrs-Await header, which lists event types. The response is delayed until the command has caused
// such an event, directly or through reactors. parseAwait returns nil if the header is absent. Events of streams that
// the caller may not read are treated as if they did not exist.
func (h *Handler) parseAwait(call *apicore.Call) (*transport.Until, error) {
	events := apicore.SplitList(call.Request.Header.Values("Cqrs-Await"))
	if len(events) == 0 && len(call.Request.Header.Values("Cqrs-Await")) > 0 {
		return nil, apicore.Malformed("Cqrs-Await", "it names no event")
	}
	if len(events) == 0 {
		return nil, nil
	}

	readable := h.service.ReadableAggregates(call.Request.Context())
	for _, name := range events {
		if _, err := aggregates.FindAppender(readable, name); err != nil {
			return nil, apicore.Malformed("Cqrs-Await",
				strings.TrimPrefix(err.Error(), event.ErrUnknownType.Error()+": ")+
					" (only the aggregate types that you may read count)")
		}
	}

	until := &transport.Until{Events: events, Types: readable}
	until.Visible = func(ctx context.Context, o wire.Outcome) bool {
		return o.Kind != event.Accepted || h.service.CanSeeStreamOf(ctx, o, queryservice.Read)
	}
	if h.cfg.History != nil {
		until.History = h.cfg.History.Followed
	}

	return until, nil
}

// addAwaited adds the awaited event to the response of a command. last is the outcome that ended the wait. It may
// belong to a later command that a reactor sent. If that command was not accepted, addAwaited returns its problem.
func (h *Handler) addAwaited(
	ctx context.Context,
	sub submission,
	accepted *apicore.Accepted,
	last wire.Outcome,
	awaitedTypes []string,
) error {
	state := apicore.Null
	mayRead := h.service.CanSeeStreamOf(ctx, last, queryservice.Read)
	if mayRead && sub.command.ReturnState {
		state = h.StateOf(ctx, h.service.Aggregate(last.Aggregate), last)
	}

	if last.Kind == event.Accepted {
		awaitedIndex := slices.IndexFunc(last.Events, func(ref event.Ref) bool {
			return slices.Contains(awaitedTypes, ref.Type) && last.AddressOf(ref) == last.Address()
		})
		accepted.Awaited = &apicore.Awaited{
			Aggregate: last.Aggregate,
			Stream:    string(last.Stream),
			Type:      last.Events[awaitedIndex].Type,
			Sequence:  int64(last.Events[awaitedIndex].Version),
			Position:  last.Position.String(),
			Data:      h.eventData(ctx, last, awaitedIndex),
			State:     state,
		}
		return nil
	}

	problem := apicore.NewProblem(apicore.CodeRejected, "A command that followed from this one was rejected.")
	if mayRead && last.Kind == event.Rejected {
		problem = responseOf(last, state).problem
	}

	problem.Accepted = accepted
	return problem
}

// eventData renders the body of outcome.Events[index]. An event can contain data that the view of its aggregate
// hides, so the caller needs the permission for the history. The outcome lacks the body if the body is large or the
// command was repeated. The body is then read from the history.
func (h *Handler) eventData(ctx context.Context, outcome wire.Outcome, index int) []byte {
	typ := h.service.Aggregate(outcome.Aggregate)
	if !h.service.CanSeeStreamOf(ctx, outcome, queryservice.ReadHistory) {
		return apicore.Null
	}

	if outcome.Bodies != nil {
		stored := readstore.Event{Recorded: event.Recorded{Envelope: *outcome.Envelope(index)}}
		stored.Body, stored.Err = typ.Codec.DecodeEvent(&stored.Envelope)
		return apicore.EventOf(typ, &stored).Data
	}

	if h.cfg.History == nil {
		return apicore.Null
	}

	ctx, cancel := context.WithTimeout(ctx, queryservice.LookupTimeout)
	defer cancel()
	progress := h.cfg.Progress[readstore.HistoryModel.Name]
	if _, err := progress.Wait(ctx, []event.Position{outcome.Position}); err != nil {
		return apicore.Null
	}

	// Read one event, starting after the previous version.
	found, _, err := h.cfg.History.Events(ctx, typ.Name, outcome.Stream, outcome.Events[index].Version-1, 1)
	if err != nil || len(found) == 0 {
		return apicore.Null
	}

	return apicore.EventOf(typ, &found[0]).Data
}
