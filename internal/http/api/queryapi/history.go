package queryapi

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/http/api/apicore"
	"github.com/cqrsflow/cqrsflow/internal/readside/queryservice"
	"github.com/cqrsflow/cqrsflow/internal/readside/readstore"
)

// ListEvents is GET /v1/{aggregates}/{id}/events.
func (h *Handler) ListEvents(c *apicore.Call) error {
	params := c.Params
	after := params.Version("after", 0)
	limit := params.Limit()
	newest := params.OneOf("order", "oldest", "newest") == "newest"
	var before event.Version
	switch {
	case params.Text("cursor") == "": // the first page
	case newest:
		before = params.Version("cursor", 1)
	case params.Has("after"):
		params.Fail("cursor", "it cannot be given together with after")
	default:
		after = params.Version("cursor", 0)
	}

	if err := params.Err(); err != nil {
		return err
	}

	req, err := apicore.QueryRequest(c)
	if err != nil {
		return err
	}

	ctx := c.Request.Context()
	events, more, err := h.service.Events(ctx, req, queryservice.EventsQuery{
		Stream:      c.PathStream(),
		After:       after,
		Before:      before,
		Limit:       limit,
		NewestFirst: newest,
		// A live query shows the last page, because a full first page never changes.
		LastPage: c.Live != nil && params.Text("cursor") == "",
	})
	if err != nil {
		return err
	}

	list := EventList{Items: make([]apicore.Event, 0, len(events))}
	for i := range events {
		item := apicore.EventOf(c.Aggregate, &events[i])
		h.hideSubject(ctx, &item, &events[i].Envelope)
		list.Items = append(list.Items, item)
	}

	if more {
		list.Cursor = fmt.Sprint(events[len(events)-1].Version)
	}

	return c.WriteTagged("", list)
}

// GetState is GET /v1/{aggregates}/{id}/state.
func (h *Handler) GetState(c *apicore.Call) error {
	at := readstore.At{
		Version:     c.Params.Version("version", 1),
		RecordedAt:  c.Params.Time("recordedAt"),
		EffectiveAt: c.Params.Time("effectiveAt"),
	}
	if err := c.Params.Err(); err != nil {
		return err
	}

	req, err := apicore.QueryRequest(c)
	if err != nil {
		return err
	}

	snapshot, err := h.service.StateAt(c.Request.Context(), req, c.PathStream(), at)
	if err != nil {
		return err
	}

	state, err := apicore.StateJSON(c.Aggregate, c.Stream, snapshot.Version, snapshot.State)
	if err != nil {
		return err
	}

	return c.WriteTagged("", StateAt{
		Version:    int64(snapshot.Version),
		RecordedAt: apicore.FormatTime(snapshot.RecordedTime),
		State:      state,
	})
}

// hideSubject removes the subject of a transaction from an event, unless the caller may see the subject.
func (h *Handler) hideSubject(ctx context.Context, e *apicore.Event, in *event.Envelope) {
	if e.Transaction != nil && !h.service.CanSeeSubject(ctx, in) {
		e.Transaction = &apicore.Transaction{Type: in.Transaction.Type}
	}
}

// StateAt is the state of an aggregate at some version.
type StateAt struct {
	Version    int64           `json:"version" doc:"Version of the last event that the state includes."`
	RecordedAt string          `json:"recordedAt" format:"date-time" doc:"When that event was appended."`
	State      json.RawMessage `json:"state"`
}

// EventList is a page of events.
type EventList struct {
	Items  []apicore.Event `json:"items" doc:"Oldest first, unless order is newest." nullable:"false"`
	Cursor string          `json:"cursor,omitempty" doc:"Cursor of the next page; absent on the last page."`
}
