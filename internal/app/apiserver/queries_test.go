package apiserver

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/cqrsflow/cqrsflow/event"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	orderv2 "github.com/cqrsflow/cqrsflow/examples/shop/order/v2"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/query"
)

func someOrder() readstore.State {
	return readstore.State{
		ID:      "o1",
		Version: 7,
		Created: start,
		Updated: start.Add(time.Hour),
		JSON:    []byte(`{"status":"paid","customer":"c1","lines":[{"sku":"cd","name":"A <CD>","quantity":2}],"total":{"amount":"11.00","currency":"USD"}}`),
	}
}

func TestGetOrder(t *testing.T) {
	f := newFixture(t)
	f.orders.one["o1"] = someOrder()
	f.models["orders"].through = []event.Position{
		{Aggregate: "order", Partition: 0, Offset: 9},
		{Aggregate: "order", Partition: 3, Offset: 1024},
	}
	r := f.do(http.MethodGet, "/v1/orders/o1", "", "Cqrs-After", "order/3@1024, customer/1@5", "Prefer", "wait=3").
		want(200)
	want := `{"id":"o1","version":7,"createdAt":"2026-01-31T12:00:00.123456Z","updatedAt":"2026-01-31T13:00:00.123456Z","status":"paid","customer":"c1",` +
		`"lines":[{"sku":"cd","name":"A <CD>","quantity":2}],"total":{"amount":"11.00","currency":"USD"}}` + "\n"
	if diff := cmp.Diff(want, r.body); diff != "" {
		t.Errorf("body (-want +got):\n%s", diff)
	}

	for name, want := range map[string]string{
		"ETag":          `"7"`,
		"Cqrs-Position": "order/0@9, order/3@1024",
		"Cqrs-Stale":    "",
		"Content-Type":  "application/json",
		"Cache-Control": "private, no-cache",
	} {
		if got := r.header.Get(name); got != want {
			t.Errorf("%s is %q, not %q", name, got, want)
		}
	}

	if diff := cmp.Diff([]event.Position{
		{Aggregate: "order", Partition: 3, Offset: 1024},
		{Aggregate: "customer", Partition: 1, Offset: 5},
	}, f.models["orders"].requested); diff != "" {
		t.Errorf("positions (-want +got):\n%s", diff)
	}

	if s := f.models["orders"].within.Seconds(); s > 3 || s < 1 {
		t.Errorf("it would have waited for %.1f s, not 3", s)
	}
}

// No ID is taken by another operation.
func TestOrderCalledSearch(t *testing.T) {
	f := newFixture(t)
	o := someOrder()
	o.ID = "search"
	f.orders.one["search"] = o
	if r := f.do(http.MethodGet, "/v1/orders/search", "").want(200); !strings.HasPrefix(r.body,
		`{"id":"search","version":7,`) {
		t.Errorf("it is %s", r.body)
	}
}

// Events from other programs may have nanoseconds, which rows do not keep.
func TestStamp(t *testing.T) {
	at := time.Date(2026, 1, 31, 12, 0, 0, 123456789, time.FixedZone("", 3600))
	if got := api.FormatTime(at); got != "2026-01-31T11:00:00.123456Z" {
		t.Errorf("stamp is %s", got)
	}
}

func TestConditionalGet(t *testing.T) {
	f := newFixture(t)
	f.orders.one["o1"] = someOrder()
	f.orders.found.Items = []readstore.State{someOrder()}
	hash := f.do(http.MethodGet, "/v1/orders", "").want(200).header.Get("ETag")
	for _, tc := range []struct {
		path, match string
		status      int
	}{
		{"/v1/orders/o1", `"7"`, 304},
		{"/v1/orders/o1", `W/"7"`, 304},
		{"/v1/orders/o1", `"6", "7"`, 304},
		{"/v1/orders/o1", `*`, 304},
		{"/v1/orders/o1", `"6"`, 200},
		{"/v1/orders/o1", `7`, 200},
		{"/v1/orders", hash, 304},
		{"/v1/orders", `"x"`, 200},
	} {
		r := f.do(http.MethodGet, tc.path, "", "If-None-Match", tc.match).want(tc.status)
		if tc.status == 304 && (r.body != "" || r.header.Get("ETag") == "") {
			t.Errorf("%s: 304 with body %q and ETag %q", tc.match, r.body, r.header.Get("ETag"))
		}
	}
}

func TestHead(t *testing.T) {
	f := newFixture(t)
	f.orders.one["o1"] = someOrder()
	if got := f.do(http.MethodHead, "/v1/orders/o1", "").want(200).header.Get("ETag"); got != `"7"` {
		t.Errorf("ETag of HEAD is %q", got)
	}
}

func TestBehind(t *testing.T) {
	f := newFixture(t)
	for _, m := range f.models {
		m.err = fmt.Errorf("wait: %w", query.ErrBehind)
	}

	for _, path := range []string{
		"/v1/orders", "/v1/orders/o1", "/v1/orders?q=x", "/v1/customers",
		"/v1/customers/c1", "/v1/sales/daily",
		"/v1/orders/o1/events", "/v1/orders/o1/state", "/v1/orders/o1/commands/x",
	} {
		r := f.do(http.MethodGet, path, "", "Cqrs-After", "order/0@1").want(503)
		if p := r.problem(); p.Code != "projection_behind" || r.header.Get("Retry-After") == "" {
			t.Errorf("%s: %s, Retry-After %q", path, p.Code, r.header.Get("Retry-After"))
		}
	}
}

func TestWaits(t *testing.T) {
	f := newFixture(t)
	f.orders.one["o1"] = someOrder()
	for prefer, want := range map[string]float64{
		"":                         10,
		"wait=0":                   0.1,
		"wait=25":                  25,
		"wait=9999":                60,
		"respond-async":            10,
		`wait="4"; foo=1`:          4,
		"handling=lenient, WAIT=6": 6,
	} {
		f.do(http.MethodGet, "/v1/orders/o1", "", "Prefer", prefer).want(200)
		if got := f.models["orders"].within.Seconds(); got > want || got < want-2 {
			t.Errorf("Prefer %q waits for %.1f s, not %.1f", prefer, got, want)
		}
	}
}

func TestStale(t *testing.T) {
	f := newFixture(t)
	o := someOrder()
	o.DeadLettered = true
	f.orders.one["o1"] = o
	f.deadLetters["o1"] = true
	f.deadLetters["o2"] = true
	f.orders.found.Items = []readstore.State{someOrder(), o, someOrder()}
	f.customers.one["c1"] = readstore.State{ID: "c1", JSON: []byte("{}"), DeadLettered: true}
	f.history.snapshot = aggregates.Snapshot{State: &orderv1.OrderState{}, Version: 1}
	for path, status := range map[string]int{
		"/v1/orders/o1":        200,
		"/v1/orders":           200,
		"/v1/orders?q=x":       200,
		"/v1/customers/c1":     200,
		"/v1/orders/o1/events": 200,
		"/v1/orders/o1/state":  200,
		"/v1/orders/o2":        404,
	} {
		if got := f.do(http.MethodGet, path, "").want(status).header.Get("Cqrs-Stale"); got != "dead-letters" {
			t.Errorf("%s: Cqrs-Stale is %q", path, got)
		}
	}
}

// Only words are looked for in the index, which may be behind the rows.
func TestWhichReadModelIsWaitedFor(t *testing.T) {
	f := newFixture(t)
	for path, model := range map[string]string{
		"/v1/orders?status=paid": "orders",
		"/v1/orders?q=":          "orders",
		"/v1/orders?q=blue":      "orders_search",
	} {
		for _, m := range f.models {
			m.requested = nil
		}

		f.do(http.MethodGet, path, "", "Cqrs-After", "order/3@7").want(200)
		for name, m := range f.models {
			if (len(m.requested) > 0) != (name == model) {
				t.Errorf("%s: %s was waited for: %v", path, name, m.requested)
			}
		}
	}
}

func (r reply) json() map[string]any {
	r.t.Helper()
	return decode[map[string]any](r.t, r.body)
}

func recorded(v event.Version, typ string, body any) readstore.Event {
	e := readstore.Event{}
	e.Aggregate = "order"
	e.Stream = "o1"
	e.Version = v
	e.Type = typ
	e.Body = body
	e.Time = start
	e.RecordedTime = start.Add(time.Second)
	e.Partition = 3
	e.CommandOffset = 40 + int64(v)
	e.CausationID = "key"
	return e
}

func TestEvents(t *testing.T) {
	f := newFixture(t)
	unread := recorded(3, "order.v9.OrderForgotten", nil)
	unread.Err = event.ErrUnknownType
	unread.Variant = "shipping=v2@c1"
	f.history.more = true
	f.history.events = []readstore.Event{
		recorded(1, "order.v1.OrderShipped", &orderv1.OrderShipped{}),
		recorded(2, "order.v1.OrderAnnotated", &orderv2.OrderAnnotated{Note: &orderv2.Note{Text: "hello"}}), unread,
	}
	r := f.do(http.MethodGet, "/v1/orders/o1/events?cursor=0&limit=3", "").want(200)
	golden(t, "events.json", r.masked())
	f.do(http.MethodGet, "/v1/orders/o1/events?after=12", "").want(200)
	if f.history.after != 12 {
		t.Errorf("events after %d", f.history.after)
	}
}

func TestState(t *testing.T) {
	f := newFixture(t)
	f.history.snapshot = aggregates.Snapshot{
		State:        &orderv1.OrderState{Status: orderv1.OrderStatus_ORDER_STATUS_PAID, Customer: "c1"},
		Version:      4,
		RecordedTime: start,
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
		r := f.do(http.MethodGet, "/v1/orders/o1/state"+path, "").want(200)
		if diff := cmp.Diff(want, f.history.at); diff != "" {
			t.Errorf("%s (-want +got):\n%s", path, diff)
		}

		m := r.json()
		if m["version"] != 4.0 || m["recordedAt"] != "2026-01-31T12:00:00.123456Z" ||
			m["state"].(map[string]any)["status"] != "paid" {
			t.Errorf("%s: %s", path, r.body)
		}
	}
}

// The list includes commands that were refused.
func TestCommandsOfAStream(t *testing.T) {
	f := newFixture(t)
	f.history.outcome = wire.Outcome{
		Aggregate:     "order",
		Stream:        "o1",
		CommandID:     "x",
		Kind:          event.Rejected,
		Code:          "order_not_paid",
		Message:       "it is placed",
		Version:       1,
		CommandOffset: 41,
		Principal:     "user:u1",
		Variant:       "shipping=v2",
	}
	list := decode[api.CommandList](t,
		f.do(http.MethodGet, "/v1/orders/o1/commands?outcome=rejected&limit=1", "").want(200).body)
	if len(list.Items) != 1 || list.Cursor != "41" {
		t.Fatalf("%+v", list)
	}

	if got := list.Items[0]; got.CommandID != "x" || got.Outcome != "rejected" || got.Code != "order_not_paid" ||
		got.Detail != "it is placed" || got.Principal != "user:u1" || got.Events == nil ||
		got.Assignment == nil || *got.Assignment != (api.Assignment{Experiment: "shipping", Variant: "v2"}) {
		t.Errorf("%+v", got)
	}

	for query, n := range map[string]int{
		"":                  1,
		"?outcome=accepted": 0,
		"?outcome=refused":  1,
		"?cursor=41":        0,
		"?cursor=42":        1,
	} {
		if list := decode[api.CommandList](t,
			f.do(http.MethodGet, "/v1/orders/o1/commands"+query, "").want(200).body); len(list.Items) != n {
			t.Errorf("%s: %+v", query, list)
		}
	}

	f.do(http.MethodGet, "/v1/orders/o1/commands?outcome=lost", "").want(400)
}

func TestOutcome(t *testing.T) {
	position := event.Position{Aggregate: "order", Partition: 3, Offset: 41}
	f := newFixture(t)
	f.history.snapshot = aggregates.Snapshot{
		State:   &orderv1.OrderState{Status: orderv1.OrderStatus_ORDER_STATUS_SHIPPED, Customer: "c1"},
		Version: 4,
	}
	f.history.outcome = wire.Outcome{
		Aggregate: "order",
		Stream:    "o1",
		CommandID: "a/b",
		Kind:      event.Accepted,
		Version:   4,
		Position:  position,
		Events:    []event.Ref{{Type: "order.v1.OrderShipped", Version: 4}},
	}
	r := f.do(http.MethodGet, "/v1/orders/o1/commands/a%2Fb", "").want(200)
	golden(t, "outcome_accepted.json", r.masked())
	if diff := cmp.Diff(readstore.At{Version: 4}, f.history.at); diff != "" {
		t.Errorf("state at (-want +got):\n%s", diff)
	}

	if diff := cmp.Diff([]event.Position{position}, f.models["history"].requested); diff != "" {
		t.Errorf("waited for (-want +got):\n%s", diff)
	}

	f.history.outcome.Kind = event.Rejected
	f.history.outcome.Code = "order_already_shipped"
	f.history.outcome.Message = "it is on its way"
	f.history.outcome.Events = nil
	r = f.do(http.MethodGet, "/v1/orders/o1/commands/a%2Fb", "").want(200)
	golden(t, "outcome_rejected.json", r.masked())

	f.history.outcome = wire.Outcome{
		Aggregate: "order",
		Stream:    "o1",
		CommandID: "x",
		Kind:      event.Invalid,
		Code:      "malformed_command",
		Message:   "no JSON",
	}
	if m := f.do(http.MethodGet, "/v1/orders/o1/commands/x", "").want(200).json(); m["code"] != "malformed_command" ||
		m["status"] != 400.0 {
		t.Errorf("a malformed record: %v", m)
	}

	f.deadLetters["o1"] = true
	f.history.outcome.Kind = event.Accepted
	f.history.outcome.Version = 4
	stale := f.do(http.MethodGet, "/v1/orders/o1/commands/x", "").want(200)
	if stale.header.Get("Cqrs-Stale") != "dead-letters" || !strings.Contains(stale.body, `"state":null`) {
		t.Errorf("of a dead-lettered stream: %s", stale.body)
	}
}

func TestTheOutermostCategoryDecidesTheStatus(t *testing.T) {
	err := fmt.Errorf("%w: %w", event.ErrUnavailable, event.ErrNotFound)
	if got := api.ProblemOf(err).Status; got != http.StatusServiceUnavailable {
		t.Errorf("the status is %d, want 503", got)
	}
}
