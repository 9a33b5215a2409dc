package queryapi

import (
	"github.com/cqrsflow/cqrsflow/internal/http/api/apicore"
	"github.com/cqrsflow/cqrsflow/internal/readside/queryservice"
)

// Related is an event of one of several streams.
type Related struct {
	Aggregate string `json:"aggregate" doc:"The type of the stream." example:"order"`
	Stream    string `json:"stream" doc:"The ID of the stream." example:"o-1"`
	CausedBy  string `json:"causedBy,omitempty" doc:"The event for which a reactor sent this event's command, as aggregate, stream and sequence. Present only if that event is on the same page." example:"order/o-1/2"`
	apicore.Event
}

// RelatedCommand is an unsuccessful command to one of several streams.
type RelatedCommand struct {
	Aggregate string `json:"aggregate" doc:"The type of the stream." example:"order"`
	apicore.UnsuccessfulCommand
}

// RelatedList is a page of events of several streams.
type RelatedList struct {
	Unsuccessful []RelatedCommand `json:"refused,omitempty" doc:"Commands with this ID or correlation ID that were not accepted, at most 100. Present only on the first page."`
	Items        []Related        `json:"items" doc:"In the order of recording, or its reverse if order is newest." nullable:"false"`
	Cursor       string           `json:"cursor,omitempty" doc:"Cursor of the next page; absent on the last page."`
}

// ListRelated is GET /v1/events: the events with one correlation ID, from all streams.
func (h *Handler) ListRelated(c *apicore.Call) error {
	id := c.Params.Text("correlation")
	limit := c.Params.Limit()
	cursor := c.Params.Text("cursor")
	newest := c.Params.OneOf("order", "oldest", "newest") == "newest"
	if id == "" {
		c.Params.Fail("correlation", "it is missing; it must be a correlation ID, or the ID of a command")
	}

	if err := c.Params.Err(); err != nil {
		return err
	}

	req, err := apicore.QueryRequest(c)
	if err != nil {
		return err
	}

	ctx := c.Request.Context()
	q := queryservice.RelatedQuery{Correlation: id, Cursor: cursor, Limit: limit, NewestFirst: newest}
	events, err := h.service.RelatedEvents(ctx, req, q)
	if err != nil {
		return err
	}

	list := RelatedList{Items: make([]Related, 0, len(events.Items)), Cursor: events.Cursor}
	causes := map[string]string{}
	for i := range events.Unsuccessful {
		o := &events.Unsuccessful[i]
		list.Unsuccessful = append(list.Unsuccessful, RelatedCommand{
			Aggregate:           o.Aggregate,
			UnsuccessfulCommand: apicore.UnsuccessfulCommandOf(o),
		})
	}

	for i := range events.Items {
		e := &events.Items[i]
		item := apicore.EventOf(h.service.Aggregate(e.Aggregate), e)
		h.hideSubject(ctx, &item, &e.Envelope)
		if h.cfg.Reactions != nil {
			for _, command := range h.cfg.Reactions(&e.Envelope) {
				causes[command] = e.Aggregate + "/" + e.ID()
			}
		}

		list.Items = append(list.Items, Related{Aggregate: e.Aggregate, Stream: string(e.Stream), Event: item})
	}

	// This needs a second pass, because clocks differ, so an event can be listed before its cause.
	for i := range list.Items {
		list.Items[i].CausedBy = causes[list.Items[i].CausationID]
	}

	return c.WriteTagged("", list)
}
