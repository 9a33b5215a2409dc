package api

import (
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/security/policy"
)

// Related is an event of one of several streams.
type Related struct {
	Aggregate string `json:"aggregate" doc:"The type of the stream." example:"order"`
	Stream    string `json:"stream" doc:"The ID of the stream." example:"o-1"`
	CausedBy  string `json:"causedBy,omitempty" doc:"The event for which a reactor sent this event's command, as aggregate, stream and sequence; only if it is on the same page." example:"order/o-1/2"`
	Event
}

// RefusedCommand is a refused command to one of several streams.
type RefusedCommand struct {
	Aggregate string `json:"aggregate" doc:"The type of the stream." example:"order"`
	Refusal
}

// RelatedList is a page of events of several streams.
type RelatedList struct {
	Refused []RefusedCommand `json:"refused,omitempty" doc:"Commands with this ID or correlation ID that were refused, at most 100; only on the first page."`
	Items   []Related        `json:"items" doc:"In the order of recording, or its reverse if order is newest." nullable:"false"`
	Cursor  string           `json:"cursor,omitempty" doc:"Cursor of the next page; absent on the last page."`
}

// listRelated is GET /v1/events: the events with one correlation ID, from all streams.
func (a *API) listRelated(c *call) error {
	id := c.params.text("correlation")
	limit := c.params.limit()
	cursor := c.params.text("cursor")
	related := a.cfg.History.Related
	if c.params.oneOf("order", "oldest", "newest") == "newest" {
		related = a.cfg.History.NewestRelated
	}
	if id == "" {
		c.params.fail("correlation", "it is missing; it must be a correlation ID, or the ID of a command")
	}

	if err := c.params.err(); err != nil {
		return err
	}

	aggregates, err := a.historiesOf(c)
	if err != nil {
		return err
	}

	ctx, cancel, err := a.caughtUp(c, a.historyOf(aggregates...))
	if err != nil {
		return err
	}
	defer cancel()
	events, err := related(ctx, id, aggregates, cursor, limit)
	if err != nil {
		return err
	}

	list := RelatedList{Items: make([]Related, 0, len(events.Items)), Cursor: events.Cursor}
	causes := map[string]string{}
	if cursor == "" {
		refused, err := a.cfg.History.RefusedCommands(ctx, id, aggregates)
		if err != nil {
			return err
		}

		for i := range refused {
			list.Refused = append(list.Refused, RefusedCommand{refused[i].Aggregate, RefusalOf(&refused[i])})
		}
	}

	for i := range events.Items {
		e := &events.Items[i]
		item := eventOf(a.named(e.Aggregate), e)
		a.hideSubject(ctx, &item, &e.Envelope)
		if a.cfg.Reactions != nil {
			for _, command := range a.cfg.Reactions(&e.Envelope) {
				causes[command] = e.Aggregate + "/" + e.ID()
			}
		}

		list.Items = append(list.Items, Related{Aggregate: e.Aggregate, Stream: string(e.Stream), Event: item})
	}

	for i := range list.Items { // a second pass, because clocks differ: an event can be listed before its cause
		list.Items[i].CausedBy = causes[list.Items[i].CausationID]
	}

	return c.writeTagged("", list)
}

// historiesOf returns the aggregate types whose whole history the caller may see. Events are not filtered by owner
// here, so callers who may see only their own get an error, like those who may see nothing.
func (a *API) historiesOf(c *call) (names []string, err error) {
	p := principal.FromContext(c.r.Context())
	for _, t := range a.cfg.Aggregates {
		if a.cfg.Access != nil && a.cfg.Access.Scope(t.Caller(p), t.Plural+".history") != policy.All {
			continue
		}

		if _, missing := t.Tenant(c.r.Context()); missing != nil {
			return nil, missing
		}

		names = append(names, t.Name)
	}

	if len(names) == 0 {
		q := a.cfg.Aggregates[0].Plural + ".history"
		a.denied(c, q, codeDenied, a.cfg.Access.Refusal(a.caller(c.r.Context(), q), q, false))
		return nil, problem(codeDenied, "You may not see this.")
	}

	return names, nil
}

func describeRelated(d *document, rt *route) {
	d.queryOp(rt, rt.path, "listRelatedEvents", "events", "List events that belong together",
		"Everything that followed from a request, in all streams: the events of its command, and those of the "+
			"commands that reactors sent for them. "+
			"They share a correlation ID: the `X-Request-Id` of the request or, without one, the ID of the first "+
			"command. Events of aggregates whose history the caller may not see are left out.",
		dtoOf[RelatedList](d), nil)
	for _, p := range d.operations[len(d.operations)-1].Parameters {
		p.Required = p.Required || p.Name == "correlation"
	}
}
