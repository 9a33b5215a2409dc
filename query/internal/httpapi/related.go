package httpapi

import (
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/query/internal/service"
)

// listRelated is GET /v1/events: the events with one correlation ID, from all streams.
func (h *Handler) listRelated(call *api.Call) error {
	correlationID := call.Params.Text("correlation")
	limit := call.Params.Limit()
	cursor := call.Params.Text("cursor")
	newestFirst := call.Params.OneOf("order", "oldest", "newest") == "newest"
	if correlationID == "" {
		call.Params.Fail("correlation", "it is missing; it must be a correlation ID, or the ID of a command")
	}

	req, err := api.QueryRequest(call)
	if err != nil {
		return err
	}

	ctx := call.Request.Context()
	q := service.RelatedQuery{Correlation: correlationID, Cursor: cursor, Limit: limit, NewestFirst: newestFirst}
	events, err := h.service.RelatedEvents(ctx, req, q)
	if err != nil {
		return err
	}

	list := api.RelatedList{Items: make([]api.Related, 0, len(events.Items)), Cursor: events.Cursor}
	// causes maps the ID of a reactor's command to the event that caused the command.
	causes := map[string]string{}
	for i := range events.Refused {
		outcome := &events.Refused[i]
		list.Refused = append(list.Refused, api.RelatedCommand{
			Aggregate:      outcome.Aggregate,
			RefusedCommand: operator.RefusedCommandOf(outcome),
		})
	}

	for i := range events.Items {
		stored := &events.Items[i]
		item := api.EventOf(h.guard.Aggregate(stored.Aggregate), stored)
		h.hideTarget(ctx, &item, &stored.Envelope)
		if h.cfg.Reactions != nil {
			for _, commandID := range h.cfg.Reactions(&stored.Envelope) {
				causes[commandID] = stored.Aggregate + "/" + stored.ID()
			}
		}

		list.Items = append(list.Items, api.Related{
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
