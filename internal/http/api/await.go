package api

import (
	"context"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readside/queryservice"
	"github.com/cqrsflow/cqrsflow/internal/readside/readstore"
	"github.com/cqrsflow/cqrsflow/producer"
)

// until reads Cqrs-Await. It is nil without that header. Only events of streams that the caller may read exist for
// them.
func (a *API) until(c *call) (*producer.Until, error) {
	events := list(c.r.Header.Values("Cqrs-Await"))
	if len(events) == 0 && len(c.r.Header.Values("Cqrs-Await")) > 0 {
		return nil, malformed("Cqrs-Await", "it names no event")
	}
	if len(events) == 0 {
		return nil, nil
	}

	readable := a.service.ReadableAggregates(c.r.Context())
	for _, name := range events {
		if _, err := aggregates.FindAppender(readable, name); err != nil {
			return nil, malformed("Cqrs-Await", strings.TrimPrefix(err.Error(), event.ErrUnknownType.Error()+": "))
		}
	}

	u := &producer.Until{Events: events}
	u.Visible = func(ctx context.Context, o event.Outcome) bool {
		return o.Kind != event.Accepted || a.service.CanSeeStreamOf(ctx, o, queryservice.Read)
	}
	if a.cfg.History != nil {
		u.History = a.cfg.History.Followed
	}

	return u, nil
}

// followed adds what the caller has waited for to the answer of their command. If a command that followed was refused,
// it returns the problem.
func (a *API) followed(
	ctx context.Context,
	s submission,
	accepted *Accepted,
	last event.Outcome,
	events []string,
) error {
	state := null
	knows := a.service.CanSeeStreamOf(ctx, last, queryservice.Read)
	if knows && s.command.ReturnState {
		state = a.stateOf(ctx, a.service.Aggregate(last.Aggregate), last)
	}

	if last.Kind == event.Accepted {
		i := slices.IndexFunc(last.Events, func(r event.Ref) bool {
			return slices.Contains(events, r.Type) && last.AddressOf(r) == last.Address()
		})
		accepted.Awaited = &Awaited{
			Aggregate: last.Aggregate,
			Stream:    string(last.Stream),
			Type:      last.Events[i].Type,
			Sequence:  int64(last.Events[i].Version),
			Position:  last.Position.String(),
			Data:      a.dataOf(ctx, last, i),
			State:     state,
		}
		return nil
	}

	p := problem(codeRejected, "A command that followed from this one was refused.")
	if knows && last.Kind == event.Rejected {
		p = answerOf(last, state).problem
	}

	p.Accepted = accepted
	return p
}

// dataOf renders the body of an outcome's i-th event. An event can have what the View of its aggregate hides, so it
// needs the permission for the history. If the outcome does not have it, because it is large or the command a repeat,
// it is read from there.
func (a *API) dataOf(ctx context.Context, o event.Outcome, i int) []byte {
	t := a.service.Aggregate(o.Aggregate)
	if !a.service.CanSeeStreamOf(ctx, o, queryservice.ReadHistory) {
		return null
	}

	if o.Bodies != nil {
		e := readstore.Event{Recorded: event.Recorded{Envelope: *o.Envelope(i)}}
		e.Body, e.Err = t.Codec.DecodeEvent(&e.Envelope)
		return eventOf(t, &e).Data
	}

	if a.cfg.History == nil {
		return null
	}

	ctx, cancel := context.WithTimeout(ctx, queryservice.LookupTimeout)
	defer cancel()
	if _, err := a.cfg.Progress[readstore.HistoryModel.Name].Wait(ctx, []event.Position{o.Position}); err != nil {
		return null
	}

	found, _, err := a.cfg.History.Events(ctx, t.Name, o.Stream, o.Events[i].Version-1, 1)
	if err != nil || len(found) == 0 {
		return null
	}

	return eventOf(t, &found[0]).Data
}
