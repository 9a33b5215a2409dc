package queryapi

import (
	"context"
	"fmt"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/http/api/apicore"
	"github.com/cqrsflow/cqrsflow/internal/reads"
	"github.com/cqrsflow/cqrsflow/internal/readside/readstore"
)

// ListEvents is GET /v1/{aggregates}/{id}/events.
func (h *Handler) ListEvents(call *apicore.Call) error {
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

	req, err := apicore.QueryRequest(call)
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

	list := apicore.EventList{Items: make([]apicore.Event, 0, len(events))}
	for i := range events {
		item := apicore.EventOf(call.Aggregate, &events[i])
		h.hideTarget(ctx, &item, &events[i].Envelope)
		list.Items = append(list.Items, item)
	}

	if more {
		list.Cursor = fmt.Sprint(events[len(events)-1].Version)
	}

	return call.WriteTagged("", list)
}

// GetState is GET /v1/{aggregates}/{id}/state.
func (h *Handler) GetState(call *apicore.Call) error {
	at := readstore.At{
		Version:     call.Params.Version("version", 1),
		RecordedAt:  call.Params.Time("recordedAt"),
		EffectiveAt: call.Params.Time("effectiveAt"),
	}

	req, err := apicore.QueryRequest(call)
	if err != nil {
		return err
	}

	snapshot, err := h.service.StateAt(call.Request.Context(), req, call.PathStream(), at)
	if err != nil {
		return err
	}

	state, err := apicore.StateJSON(call.Aggregate, call.Stream, snapshot.Version, snapshot.State)
	if err != nil {
		return err
	}

	return call.WriteTagged("", apicore.StateAt{
		Version:    int64(snapshot.Version),
		RecordedAt: apicore.FormatTime(snapshot.RecordedTime),
		State:      state,
	})
}

// hideTarget removes the target of a transaction (the stream that it was sent to) from a rendered event, unless the
// caller may see that stream.
func (h *Handler) hideTarget(ctx context.Context, rendered *apicore.Event, envelope *event.Envelope) {
	if rendered.Transaction != nil && !h.service.CanSeeTarget(ctx, envelope) {
		rendered.Transaction = &apicore.Transaction{Type: envelope.Transaction.Type}
	}
}
