package httpapi

import (
	"context"
	"fmt"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// listEvents is GET /v1/{aggregates}/{id}/events.
func (h *Handler) listEvents(call *api.Call) error {
	params := call.Params
	after := params.Version("after", 0)
	limit := params.Limit()
	newestFirst := params.OneOf("order", "oldest", "newest") == "newest"
	// The cursor is the version of the last event on the previous page.
	var before event.Version
	switch {
	case params.Text("cursor") == "": // the first page
	case newestFirst:
		before = params.Version("cursor", 1)
	case params.Has("after"):
		params.Fail("cursor", "it cannot be given together with after")
	default:
		after = params.Version("cursor", 0)
	}

	req, err := api.QueryRequest(call)
	if err != nil {
		return err
	}

	ctx := call.Request.Context()
	events, more, err := h.service.Events(ctx, req, reads.EventsQuery{
		Stream:      call.PathStream(),
		After:       after,
		Before:      before,
		Limit:       limit,
		NewestFirst: newestFirst,
		// A live query shows the last page, because new events appear there. A full first page would never change.
		LastPage: call.Live != nil && params.Text("cursor") == "",
	})
	if err != nil {
		return err
	}

	list := api.EventList{Items: make([]api.Event, 0, len(events))}
	for i := range events {
		item := api.EventOf(call.Aggregate, &events[i])
		h.hideTarget(ctx, &item, &events[i].Envelope)
		list.Items = append(list.Items, item)
	}

	if more {
		list.Cursor = fmt.Sprint(events[len(events)-1].Version)
	}

	return call.WriteTagged("", list)
}

// getState is GET /v1/{aggregates}/{id}/state.
func (h *Handler) getState(call *api.Call) error {
	at := readstore.At{
		Version:     call.Params.Version("version", 1),
		RecordedAt:  call.Params.Until("recordedAt"),
		EffectiveAt: call.Params.Until("effectiveAt"),
	}

	req, err := api.QueryRequest(call)
	if err != nil {
		return err
	}

	snapshot, err := h.service.StateAt(call.Request.Context(), req, call.PathStream(), at)
	if err != nil {
		return err
	}

	state, err := api.StateJSON(call.Aggregate, call.Stream, snapshot.Version, snapshot.State)
	if err != nil {
		return err
	}

	return call.WriteTagged("", api.StateAt{
		Version:    int64(snapshot.Version),
		RecordedAt: api.FormatTime(snapshot.RecordedTime),
		Omitted:    renderOmitted(snapshot.Omitted),
		State:      state,
	})
}

func renderOmitted(omitted *aggregates.Omitted) *api.OmittedVersions {
	if omitted == nil {
		return nil
	}

	rendered := &api.OmittedVersions{Count: omitted.Count}
	for _, version := range omitted.Versions {
		rendered.Versions = append(rendered.Versions, int64(version))
	}

	return rendered
}

// hideTarget removes the target of a transaction (the stream that it was sent to) from a rendered event, unless the
// caller may see that stream.
func (h *Handler) hideTarget(ctx context.Context, rendered *api.Event, envelope *event.Envelope) {
	if rendered.Transaction != nil && !h.guard.CanSeeTarget(ctx, envelope) {
		rendered.Transaction = &api.Transaction{Type: envelope.Transaction.Type}
	}
}
