package queryapi

import (
	"github.com/cqrsflow/cqrsflow/internal/http/api/apicore"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/readside/queryservice"
)

// Related is an event together with its stream. Events are related if they have the same correlation ID.
type Related struct {
	Aggregate string `json:"aggregate" doc:"The type of the stream." example:"order"`
	Stream    string `json:"stream" doc:"The ID of the stream." example:"o-1"`
	CausedBy  string `json:"causedBy,omitempty" doc:"The event for which a reactor sent this event's command, as aggregate, stream and sequence. Present only if that event is on the same page." example:"order/o-1/2"`
	apicore.Event
}

// RelatedCommand is an unsuccessful command with the requested correlation ID, together with its aggregate type.
type RelatedCommand struct {
	Aggregate string `json:"aggregate" doc:"The type of the stream." example:"order"`
	operator.UnsuccessfulCommand
}

// RelatedList is a page of related events, which can belong to several streams.
type RelatedList struct {
	Unsuccessful []RelatedCommand `json:"refused,omitempty" doc:"Commands with this ID or correlation ID that were not accepted, at most 100. Present only on the first page."`
	Items        []Related        `json:"items" doc:"In the order of recording, or its reverse if order is newest." nullable:"false"`
	Cursor       string           `json:"cursor,omitempty" doc:"Cursor of the next page; absent on the last page."`
}

// ListRelated is GET /v1/events: the events with one correlation ID, from all streams.
func (h *Handler) ListRelated(call *apicore.Call) error {
	correlationID := call.Params.Text("correlation")
	limit := call.Params.Limit()
	cursor := call.Params.Text("cursor")
	newestFirst := call.Params.OneOf("order", "oldest", "newest") == "newest"
	if correlationID == "" {
		call.Params.Fail("correlation", "it is missing; it must be a correlation ID, or the ID of a command")
	}

	req, err := apicore.QueryRequest(call)
	if err != nil {
		return err
	}

	ctx := call.Request.Context()
	q := queryservice.RelatedQuery{Correlation: correlationID, Cursor: cursor, Limit: limit, NewestFirst: newestFirst}
	events, err := h.service.RelatedEvents(ctx, req, q)
	if err != nil {
		return err
	}

	list := RelatedList{Items: make([]Related, 0, len(events.Items)), Cursor: events.Cursor}
	// causes maps the ID of a reactor's command to the event that caused the command.
	causes := map[string]string{}
	for i := range events.Unsuccessful {
		outcome := &events.Unsuccessful[i]
		list.Unsuccessful = append(list.Unsuccessful, RelatedCommand{
			Aggregate:           outcome.Aggregate,
			UnsuccessfulCommand: operator.UnsuccessfulCommandOf(outcome),
		})
	}

	for i := range events.Items {
		stored := &events.Items[i]
		item := apicore.EventOf(h.service.Aggregate(stored.Aggregate), stored)
		h.hideTarget(ctx, &item, &stored.Envelope)
		if h.cfg.Reactions != nil {
			for _, commandID := range h.cfg.Reactions(&stored.Envelope) {
				causes[commandID] = stored.Aggregate + "/" + stored.ID()
			}
		}

		list.Items = append(list.Items, Related{
			Aggregate: stored.Aggregate,
			Stream:    string(stored.Stream),
			Event:     item,
		})
	}

	// The causes are filled in afterwards. The clocks of processes differ, so an event can be listed before its cause.
	for i := range list.Items {
		list.Items[i].CausedBy = causes[list.Items[i].CausationID]
	}

	return call.WriteTagged("", list)
}
