package httpapi_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/cqrsflow/cqrsflow/event"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/internal/testkit/apitest"
	"github.com/cqrsflow/cqrsflow/query"
)

func someOrder() readstore.State {
	return readstore.State{
		ID:      "o1",
		Version: 7,
		Created: apitest.Start,
		Updated: apitest.Start.Add(time.Hour),
		JSON:    []byte(`{"status":"paid","customer":"c1","lines":[{"sku":"cd","name":"A <CD>","quantity":2}],"total":{"amount":"11.00","currency":"USD"}}`),
	}
}

func TestGetOrder(t *testing.T) {
	f := apitest.New(t)
	f.Orders.ByID["o1"] = someOrder()
	f.Models["orders"].Through = []event.Position{
		{Aggregate: "order", Partition: 0, Offset: 9},
		{Aggregate: "order", Partition: 3, Offset: 1024},
	}
	r := f.Do(http.MethodGet, "/v1/orders/o1", "", "Cqrs-After", "order/3@1024, customer/1@5", "Prefer", "wait=3").
		Want(200)
	want := `{"id":"o1","version":7,"createdAt":"2026-01-31T12:00:00.123456Z","updatedAt":"2026-01-31T13:00:00.123456Z","status":"paid","customer":"c1",` +
		`"lines":[{"sku":"cd","name":"A <CD>","quantity":2}],"total":{"amount":"11.00","currency":"USD"}}` + "\n"
	if diff := cmp.Diff(want, r.Body); diff != "" {
		t.Errorf("body (-want +got):\n%s", diff)
	}

	for name, want := range map[string]string{
		"ETag":          `"7"`,
		"Cqrs-Position": "order/0@9, order/3@1024",
		"Cqrs-Stale":    "",
		"Content-Type":  "application/json",
		"Cache-Control": "private, no-cache",
	} {
		if got := r.Header.Get(name); got != want {
			t.Errorf("%s is %q, not %q", name, got, want)
		}
	}

	if diff := cmp.Diff([]event.Position{
		{Aggregate: "order", Partition: 3, Offset: 1024},
		{Aggregate: "customer", Partition: 1, Offset: 5},
	}, f.Models["orders"].Requested); diff != "" {
		t.Errorf("positions (-want +got):\n%s", diff)
	}

	if s := f.Models["orders"].Within.Seconds(); s > 3 || s < 1 {
		t.Errorf("it would have waited for %.1f s, not 3", s)
	}
}

// No ID is taken by another operation.
func TestOrderCalledSearch(t *testing.T) {
	f := apitest.New(t)
	o := someOrder()
	o.ID = "search"
	f.Orders.ByID["search"] = o
	if r := f.Do(http.MethodGet, "/v1/orders/search", "").Want(200); !strings.HasPrefix(r.Body,
		`{"id":"search","version":7,`) {
		t.Errorf("it is %s", r.Body)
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
	f := apitest.New(t)
	f.Orders.ByID["o1"] = someOrder()
	f.Orders.Found.Items = []readstore.State{someOrder()}
	hash := f.Do(http.MethodGet, "/v1/orders", "").Want(200).Header.Get("ETag")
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
		r := f.Do(http.MethodGet, tc.path, "", "If-None-Match", tc.match).Want(tc.status)
		if tc.status == 304 && (r.Body != "" || r.Header.Get("ETag") == "") {
			t.Errorf("%s: 304 with body %q and ETag %q", tc.match, r.Body, r.Header.Get("ETag"))
		}
	}
}

func TestHead(t *testing.T) {
	f := apitest.New(t)
	f.Orders.ByID["o1"] = someOrder()
	if got := f.Do(http.MethodHead, "/v1/orders/o1", "").Want(200).Header.Get("ETag"); got != `"7"` {
		t.Errorf("ETag of HEAD is %q", got)
	}
}

func TestBehind(t *testing.T) {
	f := apitest.New(t)
	for _, m := range f.Models {
		m.Err = fmt.Errorf("wait: %w", query.ErrBehind)
	}

	for _, path := range []string{
		"/v1/orders", "/v1/orders/o1", "/v1/orders?q=x", "/v1/customers",
		"/v1/customers/c1", "/v1/sales/daily",
		"/v1/orders/o1/events", "/v1/orders/o1/state", "/v1/orders/o1/commands/x",
	} {
		r := f.Do(http.MethodGet, path, "", "Cqrs-After", "order/0@1").Want(503)
		if p := r.Problem(); p.Code != "projection_behind" || r.Header.Get("Retry-After") == "" {
			t.Errorf("%s: %s, Retry-After %q", path, p.Code, r.Header.Get("Retry-After"))
		}
	}
}

func TestWaits(t *testing.T) {
	f := apitest.New(t)
	f.Orders.ByID["o1"] = someOrder()
	for prefer, want := range map[string]float64{
		"":                         10,
		"wait=0":                   0.1,
		"wait=25":                  25,
		"wait=9999":                60,
		"respond-async":            10,
		`wait="4"; foo=1`:          4,
		"handling=lenient, WAIT=6": 6,
	} {
		f.Do(http.MethodGet, "/v1/orders/o1", "", "Prefer", prefer).Want(200)
		if got := f.Models["orders"].Within.Seconds(); got > want || got < want-2 {
			t.Errorf("Prefer %q waits for %.1f s, not %.1f", prefer, got, want)
		}
	}
}

func TestStale(t *testing.T) {
	f := apitest.New(t)
	o := someOrder()
	o.DeadLettered = true
	f.Orders.ByID["o1"] = o
	f.DeadLetters["o1"] = true
	f.DeadLetters["o2"] = true
	f.Orders.Found.Items = []readstore.State{someOrder(), o, someOrder()}
	f.Customers.ByID["c1"] = readstore.State{ID: "c1", JSON: []byte("{}"), DeadLettered: true}
	f.History.Snapshot = aggregates.Snapshot{State: &orderv1.OrderState{}, Version: 1}
	for path, status := range map[string]int{
		"/v1/orders/o1":        200,
		"/v1/orders":           200,
		"/v1/orders?q=x":       200,
		"/v1/customers/c1":     200,
		"/v1/orders/o1/events": 200,
		"/v1/orders/o1/state":  200,
		"/v1/orders/o2":        404,
	} {
		if got := f.Do(http.MethodGet, path, "").Want(status).Header.Get("Cqrs-Stale"); got != "dead-letters" {
			t.Errorf("%s: Cqrs-Stale is %q", path, got)
		}
	}
}

// Only words are looked for in the index, which may be behind the rows.
func TestWhichReadModelIsWaitedFor(t *testing.T) {
	f := apitest.New(t)
	for path, model := range map[string]string{
		"/v1/orders?status=paid": "orders",
		"/v1/orders?q=":          "orders",
		"/v1/orders?q=blue":      "orders_search",
	} {
		for _, m := range f.Models {
			m.Requested = nil
		}

		f.Do(http.MethodGet, path, "", "Cqrs-After", "order/3@7").Want(200)
		for name, m := range f.Models {
			if (len(m.Requested) > 0) != (name == model) {
				t.Errorf("%s: %s was waited for: %v", path, name, m.Requested)
			}
		}
	}
}
