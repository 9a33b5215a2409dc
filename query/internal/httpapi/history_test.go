package httpapi_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/cqrsflow/cqrsflow/event"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	orderv2 "github.com/cqrsflow/cqrsflow/examples/shop/order/v2"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/internal/testkit/apitest"
)

func recorded(v event.Version, typ string, body any) readstore.Event {
	e := readstore.Event{}
	e.Aggregate = "order"
	e.Stream = "o1"
	e.Version = v
	e.Type = typ
	e.Body = body
	e.Time = apitest.Start
	e.RecordedTime = apitest.Start.Add(time.Second)
	e.Partition = 3
	e.CommandOffset = 40 + int64(v)
	e.CausationID = "key"
	return e
}

func TestEvents(t *testing.T) {
	f := apitest.New(t)
	unread := recorded(3, "order.v9.OrderForgotten", nil)
	unread.Err = event.ErrUnknownType
	unread.Variant = "shipping=v2@c1"
	f.History.More = true
	f.History.StoredEvents = []readstore.Event{
		recorded(1, "order.v1.OrderShipped", &orderv1.OrderShipped{}),
		recorded(2, "order.v1.OrderAnnotated", &orderv2.OrderAnnotated{Note: &orderv2.Note{Text: "hello"}}), unread,
	}
	r := f.Do(http.MethodGet, "/v1/orders/o1/events?cursor=0&limit=3", "").Want(200)
	apitest.Golden(t, "events.json", r.Masked())
	f.Do(http.MethodGet, "/v1/orders/o1/events?after=12", "").Want(200)
	if f.History.After != 12 {
		t.Errorf("events after %d", f.History.After)
	}
}

func TestState(t *testing.T) {
	f := apitest.New(t)
	f.History.Snapshot = aggregates.Snapshot{
		State:        &orderv1.OrderState{Status: orderv1.OrderStatus_ORDER_STATUS_PAID, Customer: "c1"},
		Version:      4,
		RecordedTime: apitest.Start,
	}
	for path, want := range map[string]readstore.At{
		"":                                 {},
		"?version=4":                       {Version: 4},
		"?recordedAt=2026-01-31":           {RecordedAt: time.Date(2026, 1, 31, 23, 59, 59, 999_999_000, time.UTC)},
		"?effectiveAt=2010-12-03":          {EffectiveAt: time.Date(2010, 12, 3, 23, 59, 59, 999_999_000, time.UTC)},
		"?recordedAt=2026-01-31T12:00:00Z": {RecordedAt: time.Date(2026, 1, 31, 12, 0, 0, 0, time.UTC)},
		"?effectiveAt=1997-03-01T00:00:00%2B02:00":    {EffectiveAt: time.Date(1997, 2, 28, 22, 0, 0, 0, time.UTC)},
		"?effectiveAt=1997-03-01T00:00:00.000009009Z": {EffectiveAt: time.Date(1997, 3, 1, 0, 0, 0, 9000, time.UTC)},
	} {
		r := f.Do(http.MethodGet, "/v1/orders/o1/state"+path, "").Want(200)
		if diff := cmp.Diff(want, f.History.StateAt); diff != "" {
			t.Errorf("%s (-want +got):\n%s", path, diff)
		}

		m := r.JSON()
		if m["version"] != 4.0 || m["recordedAt"] != "2026-01-31T12:00:00.123456Z" ||
			m["state"].(map[string]any)["status"] != "paid" {
			t.Errorf("%s: %s", path, r.Body)
		}
	}
}
