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

// until reads Cqrs-Await. It is nil without that header. Only events of streams that the caller may read exist for
// them.
func (h *Handler) until(c *apicore.Call) (*producer.Until, error) {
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

	u := &producer.Until{Events: events}
	u.Visible = func(ctx context.Context, o event.Outcome) bool {
		return o.Kind != event.Accepted || h.service.CanSeeStreamOf(ctx, o, queryservice.Read)
	}
	if h.cfg.History != nil {
		u.History = h.cfg.History.Followed
	}

	return u, nil
}

// followed adds what the caller has waited for to the answer of their command. If a command that followed was refused,
// it returns the problem.
func (h *Handler) followed(
	ctx context.Context,
	s submission,
	accepted *apicore.Accepted,
	last event.Outcome,
	events []string,
) error {
	state := apicore.Null
	knows := h.service.CanSeeStreamOf(ctx, last, queryservice.Read)
	if knows && s.command.ReturnState {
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
			Data:      h.dataOf(ctx, last, i),
			State:     state,
		}
		return nil
	}

	p := apicore.NewProblem(apicore.CodeRejected, "A command that followed from this one was refused.")
	if knows && last.Kind == event.Rejected {
		p = answerOf(last, state).problem
	}

	p.Accepted = accepted
	return p
}

// dataOf renders the body of an outcome's i-th event. An event can have what the View of its aggregate hides, so it
// needs the permission for the history. If the outcome does not have it, because it is large or the command a repeat,
// it is read from there.
func (h *Handler) dataOf(ctx context.Context, o event.Outcome, i int) []byte {
	t := h.service.Aggregate(o.Aggregate)
	if !h.service.CanSeeStreamOf(ctx, o, queryservice.ReadHistory) {
		return apicore.Null
	}

	if o.Bodies != nil {
		e := readstore.Event{Recorded: event.Recorded{Envelope: *o.Envelope(i)}}
		e.Body, e.Err = t.Codec.DecodeEvent(&e.Envelope)
		return apicore.EventOf(t, &e).Data
	}

	if h.cfg.History == nil {
		return apicore.Null
	}

	ctx, cancel := context.WithTimeout(ctx, queryservice.LookupTimeout)
	defer cancel()
	if _, err := h.cfg.Progress[readstore.HistoryModel.Name].Wait(ctx, []event.Position{o.Position}); err != nil {
		return apicore.Null
	}

	found, _, err := h.cfg.History.Events(ctx, t.Name, o.Stream, o.Events[i].Version-1, 1)
	if err != nil || len(found) == 0 {
		return apicore.Null
	}

	return apicore.EventOf(t, &found[0]).Data
}
