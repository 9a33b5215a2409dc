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
	"github.com/cqrsflow/cqrsflow/producer"
)

// parseAwait reads the header Cqrs-Await. It returns nil if the header is absent. Events of streams that the caller may
// not read are treated as if they did not exist.
func (h *Handler) parseAwait(c *apicore.Call) (*producer.Until, error) {
	events := apicore.SplitList(c.Request.Header.Values("Cqrs-Await"))
	if len(events) == 0 && len(c.Request.Header.Values("Cqrs-Await")) > 0 {
		return nil, apicore.Malformed("Cqrs-Await", "it names no event")
	}
	if len(events) == 0 {
		return nil, nil
	}

	readable := h.service.ReadableAggregates(c.Request.Context())
	for _, name := range events {
		if _, err := aggregates.FindAppender(readable, name); err != nil {
			return nil, apicore.Malformed("Cqrs-Await",
				strings.TrimPrefix(err.Error(), event.ErrUnknownType.Error()+": "))
		}
	}

	until := &producer.Until{Events: events}
	until.Visible = func(ctx context.Context, o event.Outcome) bool {
		return o.Kind != event.Accepted || h.service.CanSeeStreamOf(ctx, o, queryservice.Read)
	}
	if h.cfg.History != nil {
		until.History = h.cfg.History.Followed
	}

	return until, nil
}

// addAwaited adds the awaited event to the response of a command. If a command that followed was rejected, it returns
// the problem instead.
func (h *Handler) addAwaited(
	ctx context.Context,
	s submission,
	accepted *apicore.Accepted,
	last event.Outcome,
	events []string,
) error {
	state := apicore.Null
	mayRead := h.service.CanSeeStreamOf(ctx, last, queryservice.Read)
	if mayRead && s.command.ReturnState {
		state = h.StateOf(ctx, h.service.Aggregate(last.Aggregate), last)
	}

	if last.Kind == event.Accepted {
		i := slices.IndexFunc(last.Events, func(r event.Ref) bool {
			return slices.Contains(events, r.Type) && last.AddressOf(r) == last.Address()
		})
		accepted.Awaited = &apicore.Awaited{
			Aggregate: last.Aggregate,
			Stream:    string(last.Stream),
			Type:      last.Events[i].Type,
			Sequence:  int64(last.Events[i].Version),
			Position:  last.Position.String(),
			Data:      h.eventData(ctx, last, i),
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

// eventData renders the body of an outcome's i-th event. An event can contain data that the view of its aggregate
// hides, so the caller needs the permission for the history. The outcome lacks the body if the body is large or the
// command was repeated. The body is then read from the history.
func (h *Handler) eventData(ctx context.Context, outcome event.Outcome, i int) []byte {
	typ := h.service.Aggregate(outcome.Aggregate)
	if !h.service.CanSeeStreamOf(ctx, outcome, queryservice.ReadHistory) {
		return apicore.Null
	}

	if outcome.Bodies != nil {
		e := readstore.Event{Recorded: event.Recorded{Envelope: *outcome.Envelope(i)}}
		e.Body, e.Err = typ.Codec.DecodeEvent(&e.Envelope)
		return apicore.EventOf(typ, &e).Data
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

	found, _, err := h.cfg.History.Events(ctx, typ.Name, outcome.Stream, outcome.Events[i].Version-1, 1)
	if err != nil || len(found) == 0 {
		return apicore.Null
	}

	return apicore.EventOf(typ, &found[0]).Data
}
