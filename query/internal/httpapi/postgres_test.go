package httpapi_test

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow/consumers/enginetest"
	"github.com/cqrsflow/cqrsflow/event"
	customerv1 "github.com/cqrsflow/cqrsflow/examples/shop/customer/v1"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/examples/shop/sales"
	"github.com/cqrsflow/cqrsflow/internal/app/apiserver"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/internal/testkit/apitest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/shoptest"
	queryserver "github.com/cqrsflow/cqrsflow/query/server"
	typev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/type/v1"
)

func TestMain(m *testing.M) { pgtest.Main(m) }

// live is the API over HTTP, reading a real PostgreSQL.
type live struct {
	t       *testing.T
	side    *enginetest.Side
	service *queryserver.Service
	url     string
}

func newLive(t *testing.T, change ...func(*apitest.Setup)) *live {
	t.Helper()
	return newLiveWith(t, func(*queryserver.Config) {}, change...)
}

// newLiveWith is like newLive, but first lets configure change the configuration of the queries.
func newLiveWith(t *testing.T, configure func(*queryserver.Config), change ...func(*apitest.Setup)) *live {
	t.Helper()
	side := enginetest.New(t)
	for _, projection := range enginetest.Projections {
		side.MarkFilled(projection)
	}

	pool := side.Pool()
	w, err := readstore.NewWaiter(readstore.WaiterConfig{Pool: pool, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- w.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	cfg := queryserver.Config{
		Aggregates: shoptest.Types(),
		Models:     []readstore.Model{apitest.SalesModel},
		Queries: []queryserver.Query{
			{Operation: queryserver.OperationOf(sales.ByDay), Reads: apitest.SalesModel, Action: "daily_sales.read"},
		},
		Pool: pool,
	}
	for _, name := range []string{"order", "customer"} {
		list := enginetest.List(t, name)
		cfg.Lists = append(cfg.Lists, list)
		cfg.Models = append(cfg.Models, readstore.Model{Name: list.Name(), Aggregates: []string{name}})
	}

	configure(&cfg)
	s := apitest.Setup{Sources: cfg.Sources(w), Aggregates: cfg.Aggregates, Logger: slog.New(slog.DiscardHandler)}
	for _, f := range change {
		f(&s)
	}

	apiConfig, err := s.APIConfig()
	require.NoError(t, err)
	a, err := apiserver.NewWithoutDocuments(apiConfig)
	require.NoError(t, err)

	server := httptest.NewServer(a)
	t.Cleanup(server.Close)
	return &live{t: t, side: side, service: apiConfig.Reads, url: server.URL}
}

func (l *live) get(path string, headers ...string) apitest.Reply {
	l.t.Helper()
	r, err := http.NewRequestWithContext(l.t.Context(), http.MethodGet, l.url+path, nil)
	if err != nil {
		l.t.Fatal(err)
	}

	for i := 0; i+1 < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}

	res, err := http.DefaultClient.Do(r)
	if err != nil {
		l.t.Fatal(err)
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if err != nil {
		l.t.Fatal(err)
	}

	return apitest.Reply{T: l.t, Status: res.StatusCode, Header: res.Header, Body: string(body)}
}

// sameShape compares a state in the response to a command with that in the row and in the history.
func (l *live) sameShape(path string, o wire.Outcome) {
	l.t.Helper()
	typ, _ := shoptest.Lookup(o.Aggregate)
	decided, err := l.service.StateOfOutcome(l.t.Context(), typ, o)
	require.NoError(l.t, err)
	text, err := api.StateJSON(typ, o.Stream, o.Version, decided)
	require.NoError(l.t, err)
	state := apitest.Decode[map[string]any](l.t, string(text))
	r := l.get(path, "Cqrs-After", o.Position.String()).Want(200)
	row := apitest.Decode[map[string]any](l.t, r.Body)
	for _, name := range []string{"createdAt", "updatedAt"} { // which only rows have
		if row[name] == nil {
			l.t.Errorf("%s has no %s", path, name)
		}

		delete(row, name)
	}

	if diff := cmp.Diff(state, row); diff != "" {
		l.t.Errorf("version %d: state and row differ (-state +row):\n%s", o.Version, diff)
	}
	if r.Header.Get("ETag") != fmt.Sprintf(`"%d"`, o.Version) || r.Header.Get("Cqrs-Position") != o.Position.String() {
		l.t.Errorf("version %d: headers %v", o.Version, r.Header)
	}

	past := l.get(path+"/state", "Cqrs-After", o.Position.String()).Want(200)
	if diff := cmp.Diff(state, apitest.Decode[struct{ State map[string]any }](l.t, past.Body).State); diff != "" {
		l.t.Errorf("version %d: state and history differ (-state +history):\n%s", o.Version, diff)
	}
}

// TestOneShape takes orders through all their statuses. After each step the order looks the same, whether it comes from
// the command's own state, the row or the history.
func TestOneShape(t *testing.T) {
	l := newLive(t)
	odd := time.Date(2026, 1, 31, 12, 0, 0, 123456000, time.UTC)
	line := func(sku, amount string) *orderv1.Line {
		return &orderv1.Line{
			Sku:      sku,
			Name:     sku + " “ü” <&>",
			Quantity: 3,
			Price:    &typev1.Money{Amount: amount, Currency: "EUR"},
		}
	}
	for i, step := range []struct {
		stream string
		body   proto.Message
	}{
		{
			"a",
			&orderv1.PlaceOrder{
				Customer: "c1",
				Lines:    []*orderv1.Line{line("x", "0.1"), line("y", "11.77"), line("z", "0")},
				Notes:    "first\nnote",
			},
		},
		{"a", &orderv1.AddLine{Sku: "w", Quantity: 1, Total: &typev1.Money{Amount: "5", Currency: "EUR"}}},
		{"a", &orderv1.RemoveLine{Sku: "y"}},
		{"a", &orderv1.AnnotateOrder{Text: "second note"}},
		{"a", &orderv1.PayOrder{}},
		{"a", &orderv1.ShipOrder{}},
		{"a", &orderv1.DeliverOrder{}},
		{"b", &orderv1.PlaceOrder{Customer: "c:2", Lines: []*orderv1.Line{line("x", "999999999999.99")}}},
		{"b", &orderv1.CancelOrder{Reason: "no longer needed"}},
	} {
		o := l.side.Command("order", step.stream, step.body, odd.Add(time.Duration(i)*time.Hour))
		if o.Kind != event.Accepted {
			t.Fatalf("step %d: %v %s", i, o.Kind, o.Message)
		}

		l.sameShape("/v1/orders/"+step.stream, o)
	}
}

// What the outside sees of a customer is not the state: it has the main currency by itself, and no list of orders.
func TestOneShapeOfCustomers(t *testing.T) {
	l := newLive(t)
	for i, m := range []*typev1.Money{
		{Amount: "11.77", Currency: "USD"},
		{Amount: "0.50", Currency: "EUR"},
		{Amount: "3.23", Currency: "USD"},
	} {
		at := time.Date(1997, 5, 9-2*i, 23, 59, 59, 0, time.UTC)
		l.sameShape("/v1/customers/c1", l.side.Command("customer", "c1", &customerv1.RecordPurchase{
			Order:       fmt.Sprint("o", i),
			Total:       m,
			Units:       2,
			PurchasedAt: timestamppb.New(at),
		}, at))
	}

	r := l.get("/v1/customers/c1").Want(200)
	want := `"orders":3,"units":6,"spent":{"amount":"15.00","currency":"USD"},"spentOther":[{"amount":"0.50","currency":"EUR"}],"firstPurchase":"1997-05-05T23:59:59Z","lastPurchase":"1997-05-09T23:59:59Z"}`
	got := apitest.Decode[map[string]any](t, r.Body)
	for _, name := range []string{"id", "version", "createdAt", "updatedAt"} {
		delete(got, name)
	}

	if diff := cmp.Diff(apitest.Decode[map[string]any](t, "{"+want), got); diff != "" {
		t.Errorf("the customer (-want +got):\n%s", diff)
	}
}

type orderList struct {
	Items  []struct{ ID, Status string }
	Cursor string
}

// No query with positions may report what it has read if PostgreSQL has restarted since the wait, not even "not found".
func TestRestartFailsQueriesWithPositions(t *testing.T) {
	l := newLive(t, func(c *apitest.Setup) {
		if c.Sources.GuardProgress == nil {
			t.Fatal("the sources in PostgreSQL have no Guard")
		}

		c.Sources.GuardProgress = func() func(context.Context) error {
			return func(context.Context) error { return event.ErrUnavailable }
		}
	})
	placed := l.side.Command("order", "o1", &orderv1.PlaceOrder{
		Customer: "c1",
		Lines:    []*orderv1.Line{{Sku: "cd", Quantity: 1, Total: &typev1.Money{Amount: "10.00", Currency: "USD"}}},
	}, time.Date(1997, 1, 1, 0, 0, 0, 0, time.UTC))

	for path, status := range map[string]int{
		"/v1/orders":             200,
		"/v1/orders?q=cd":        200,
		"/v1/orders/o1":          200,
		"/v1/orders/o2":          404,
		"/v1/orders/o1/state":    200,
		"/v1/orders/o1/events":   200,
		"/v1/orders/o1/commands": 200,
		"/v1/orders/o1/commands/" + placed.CommandID:    200,
		"/v1/orders/o1/commands/unknown":                404,
		"/v1/events?correlation=" + placed.CommandID:    200,
		"/v1/sales/daily?from=1997-01-01&to=1997-01-02": 200,
	} {
		if r := l.get(path, "Cqrs-After", placed.Position.String()); r.Status != 503 {
			t.Errorf("%s with a position: %d %s", path, r.Status, r.Body)
		}
		if r := l.get(path); r.Status != status {
			t.Errorf("%s without a position: %d %s", path, r.Status, r.Body)
		}
	}
}

// TestReading sends every kind of query over HTTP.
func TestReading(t *testing.T) {
	l := newLive(t)
	at := time.Date(1997, 1, 1, 0, 0, 0, 0, time.UTC)
	var last wire.Outcome
	for i := range 5 {
		id := fmt.Sprint("o", i)
		l.side.Command("order", id, &orderv1.PlaceOrder{
			Customer: "c1",
			Lines: []*orderv1.Line{
				{Sku: "cd", Name: "CD", Quantity: 1, Total: &typev1.Money{Amount: "10.00", Currency: "USD"}},
			},
		}, at.AddDate(0, 0, i))
		last = l.side.Command("order", id, &orderv1.PayOrder{}, at.AddDate(0, 0, i).Add(time.Hour))
	}

	rejected := l.side.Command("order", "o1", &orderv1.DeliverOrder{}, at.AddDate(0, 1, 0))

	after := []string{"Cqrs-After", last.Position.String() + ", customer/7@99"} // customers are not read here
	var seen []string
	for path := "/v1/orders?limit=2&sort=-total&status=paid"; ; {
		page := apitest.Decode[orderList](t, l.get(path, after...).Want(200).Body)
		for _, o := range page.Items {
			seen = append(seen, o.ID)
		}

		if page.Cursor == "" {
			break
		}

		path = "/v1/orders?limit=2&sort=-total&status=paid&cursor=" + page.Cursor
	}

	if diff := cmp.Diff([]string{"o4", "o3", "o2", "o1", "o0"}, seen); diff != "" {
		t.Errorf("orders (-want +got):\n%s", diff)
	}

	sales := l.get("/v1/sales/daily?from=1997-01-02&to=1997-01-03", after...).Want(200)
	if want := `{"date":"1997-01-02","orders":1,"units":1,"revenue":{"amount":"10.00","currency":"USD"}}`; !strings.Contains(sales.Body, want) {
		t.Errorf("sales: %s", sales.Body)
	}

	events := apitest.Decode[api.EventList](t,
		l.get("/v1/orders/o1/events?limit=1", "Cqrs-After", last.Position.String()).Want(200).Body)
	if len(events.Items) != 1 || events.Cursor != "1" || events.Items[0].Type != "order.v1.OrderPlaced" {
		t.Errorf("events: %+v", events)
	}

	events = apitest.Decode[api.EventList](t,
		l.get("/v1/orders/o1/events?limit=1&cursor="+events.Cursor).Want(200).Body)
	if len(events.Items) != 1 || events.Cursor != "" || events.Items[0].Sequence != 2 {
		t.Errorf("more events: %+v", events)
	}

	r := l.get("/v1/orders/o1/commands/" + rejected.CommandID).Want(200)
	if got := apitest.Decode[api.Problem](t, r.Body); got.Code != "order_not_shipped" || *got.Version != 2 ||
		apitest.Decode[struct{ Status string }](t, string(got.State)).Status != "paid" {
		t.Errorf("the rejected command: %s", r.Body)
	}

	if r := l.get("/v1/orders/o1/state?effectiveAt=1997-01-02T00:30:00Z").
		Want(200); apitest.Decode[struct{ State struct{ Status string } }](t, r.Body).State.Status != "placed" {
		t.Errorf("the state before it was paid: %s", r.Body)
	}

	if got := l.get("/v1/orders/o1/state?effectiveAt=1996-01-01T00:00:00Z").Want(404).Problem().Code; got != "not_yet" {
		t.Errorf("before it was placed: %s", got)
	}

	for path, code := range map[string]string{
		"/v1/orders?cursor=AAAA": "malformed_request",
		"/v1/orders?sort=name":   "malformed_request",
	} {
		if got := l.get(path).Want(400).Problem(); got.Code != code || len(got.Errors) == 0 {
			t.Errorf("%s: %+v", path, got)
		}
	}

	if got := l.get("/v1/orders/o1", "Cqrs-After", "order/3@999999", "Prefer", "wait=0").Want(503).
		Problem().Code; got != "projection_behind" {
		t.Errorf("behind: %s", got)
	}

	l.side.DeadLetter("orders", "order", "o1")
	if r := l.get("/v1/orders/o1").Want(200); r.Header.Get("Cqrs-Stale") != "dead-letters" {
		t.Errorf("dead-lettered: %v", r.Header)
	}
}

// reported reports each call of Wait.
type reported struct {
	readstore.Progress
	called chan<- struct{}
}

func (r reported) Wait(ctx context.Context, after []event.Position) ([]event.Position, error) {
	if len(after) > 0 {
		r.called <- struct{}{}
	}

	return r.Progress.Wait(ctx, after)
}

// Queries that wait hold nothing that others need, such as a connection to PostgreSQL, of which there are four.
func TestWaitingHoldsUpNobody(t *testing.T) {
	waits := make(chan struct{})
	l := newLive(t, func(c *apitest.Setup) {
		c.Progress["orders"] = reported{c.Progress["orders"], waits}
	})
	ctx, cancel := context.WithCancel(t.Context())
	var polling sync.WaitGroup
	defer polling.Wait()
	defer cancel()
	for range 100 {
		polling.Go(func() {
			r, _ := http.NewRequestWithContext(ctx, http.MethodGet, l.url+"/v1/orders", nil)
			r.Header = http.Header{"Cqrs-After": {"order/0@999999"}, "Prefer": {"wait=60"}}
			if res, err := http.DefaultClient.Do(r); err == nil {
				t.Errorf("it does not wait: %d", res.StatusCode)
				_ = res.Body.Close()
			}
		})
		<-waits
	}

	l.get("/v1/orders").Want(200)
}
