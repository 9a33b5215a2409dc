package api

import (
	"github.com/cqrsflow/cqrsflow/internal/readside/queryservice"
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
	newest := c.params.oneOf("order", "oldest", "newest") == "newest"
	if id == "" {
		c.params.fail("correlation", "it is missing; it must be a correlation ID, or the ID of a command")
	}

	if err := c.params.err(); err != nil {
		return err
	}

	req, err := queryRequest(c)
	if err != nil {
		return err
	}

	ctx := c.r.Context()
	q := queryservice.RelatedQuery{Correlation: id, Cursor: cursor, Limit: limit, NewestFirst: newest}
	events, err := a.service.RelatedEvents(ctx, req, q)
	if err != nil {
		return err
	}

	list := RelatedList{Items: make([]Related, 0, len(events.Items)), Cursor: events.Cursor}
	causes := map[string]string{}
	for i := range events.Unsuccessful {
		o := &events.Unsuccessful[i]
		list.Refused = append(list.Refused, RefusedCommand{Aggregate: o.Aggregate, Refusal: RefusalOf(o)})
	}

	for i := range events.Items {
		e := &events.Items[i]
		item := eventOf(a.service.Aggregate(e.Aggregate), e)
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
