package cqrsflow_test

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/examples/shop/customer"
	customerv1 "github.com/cqrsflow/cqrsflow/examples/shop/customer/v1"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/devfile"
	typev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/type/v1"
)

// login is the login of a program: whoever names themselves.
func login(r *http.Request) (principal.Principal, error) {
	if name, _, ok := r.BasicAuth(); ok {
		return principal.Principal{Kind: principal.User, ID: name, Roles: []string{"customer"}}, nil
	}
	return principal.Principal{}, errors.New("who are you?")
}

// run runs an App on servers of its own until the test ends.
func run(t *testing.T, parts ...cqrsflow.Part) *cqrsflow.App {
	t.Helper()
	return runIn(t, t.TempDir(), parts...)
}

func runIn(t *testing.T, data string, parts ...cqrsflow.Part) *cqrsflow.App {
	t.Helper()
	app, err := cqrsflow.New(cqrsflow.Config{Authenticate: login, Logger: slog.New(slog.DiscardHandler),
		Settings: map[string]string{"data": data, "ops.addr": "127.0.0.1:0", "dev.kafka": "127.0.0.1:0", "partitions": "2"}}, parts...)
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- app.Run(ctx) }()
	t.Cleanup(func() {
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	return app
}

func ask(h http.Handler, path, as string, headers ...string) (status int, body string) {
	r := httptest.NewRequest(http.MethodGet, path, nil)
	if as != "" {
		r.SetBasicAuth(as, "")
	}
	for _, text := range headers {
		name, value, _ := strings.Cut(text, ": ")
		r.Header.Set(name, value)
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w.Code, w.Body.String()
}

// Two programs' worth of cqrsflow run in one process, each with its own parts, the login of the program, and no server that
// was installed.
func TestApps(t *testing.T) {
	if testing.Short() {
		t.Skip("it starts servers")
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	orders := run(t, cqrsflow.Aggregate(order.Aggregate, cqrsflow.List("status"), cqrsflow.Search("lines.name")), cqrsflow.Policies(order.Policies))
	cutting := customer.Aggregate.With(decider.Apply(func(s *customerv1.CustomerState, e *customerv1.PurchaseRecorded) {
		if e.Order == "cut" {
			s.OrderIds = []string{"ü"[:1]}
		}
	}))
	customers := run(t, cqrsflow.Aggregate(cutting, cqrsflow.List("orders")))
	shop, err := cqrsflow.Client(orders, order.Aggregate)
	if err != nil {
		t.Fatal(err)
	}
	placed, err := shop.Do(ctx, "o-1", &orderv1.PlaceOrder{Customer: "ada", Lines: []*orderv1.Line{{Sku: "x", Name: "Kind of Blue", Quantity: 1, Price: &typev1.Money{Amount: "1.00", Currency: "USD"}}}})
	if err != nil || placed.State.GetCustomer() != "ada" {
		t.Fatalf("%+v, %v", placed, err)
	}
	if status, body := ask(orders, "/v1/orders?q=blue&facets=status", "ada", "Cqrs-After: "+placed.Position.String()); status != http.StatusOK || !strings.Contains(body, `"id":"o-1"`) {
		t.Errorf("the search answers %d %s", status, body)
	}
	var found struct {
		Items []struct{ ID, Customer string }
	}
	if err := orders.Get(ctx, "/v1/orders?status=placed", placed.Position, &found); err != nil || len(found.Items) != 1 || found.Items[0].Customer != "ada" {
		t.Errorf("a query from Go: %+v, %v", found, err)
	}
	if err := orders.Get(ctx, "/v1/orders/o-2", event.Position{}, &found); !errors.Is(err, event.ErrNotFound) {
		t.Errorf("an order that does not exist: %v", err)
	}
	if err := orders.Get(ctx, "/v1/orders?color=red", event.Position{}, &found); !errors.Is(err, event.ErrInvalid) || !strings.Contains(err.Error(), "color") {
		t.Errorf("an unknown filter: %v", err)
	}
	if status, body := ask(orders, "/v1/orders", ""); status != http.StatusUnauthorized || strings.Contains(body, "token") {
		t.Errorf("for somebody who has not logged in: %d %s", status, body)
	}
	if status, body := ask(orders, "/v1/orders/o-1", "eve"); status != http.StatusNotFound {
		t.Errorf("policies need no keys; the order of somebody else: %d %s", status, body)
	}
	if placed.Principal != "service:app" {
		t.Errorf("the principal is recorded as %q", placed.Principal)
	}
	for _, path := range []string{"/openapi.json", "/docs"} {
		if status, body := ask(orders, path, "ada"); status != http.StatusOK || strings.Contains(body, "accessToken") || strings.Contains(body, "Bearer $access") {
			t.Errorf("%s answers %d, or describes a login that the program does not have", path, status)
		}
	}
	foreign := httptest.NewRequest(http.MethodPost, "/v1/orders/o-1/pay", nil)
	foreign.SetBasicAuth("ada", "")
	foreign.Header.Set("Sec-Fetch-Site", "cross-site")
	w := httptest.NewRecorder()
	if orders.ServeHTTP(w, foreign); w.Code != http.StatusForbidden {
		t.Errorf("a request that another site makes a browser send: %d %s", w.Code, w.Body)
	}
	book, err := cqrsflow.Client(customers, customer.Aggregate)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := book.Do(ctx, "ada", &customerv1.RecordPurchase{Order: "o-1", Total: &typev1.Money{Amount: "1.00", Currency: "USD"}, PurchasedAt: timestamppb.Now()}); err != nil {
		t.Error(err)
	}
	cut, err := book.Do(ctx, "ada", &customerv1.RecordPurchase{Order: "cut", Total: &typev1.Money{Amount: "1.00", Currency: "USD"}, PurchasedAt: timestamppb.Now()})
	if err == nil || cut.Kind != event.Rejected || cut.Version != 1 {
		t.Errorf("a command after which the state has a text that is not UTF-8: %+v, %v", cut, err)
	}
	if err := customers.Ready(ctx); err != nil {
		t.Error(err)
	}
	if status, _ := ask(customers, "/v1/orders", "ada"); status != http.StatusNotFound {
		t.Errorf("the other App's orders: %d", status)
	}
	if _, err := cqrsflow.Client(customers, order.Aggregate); !errors.Is(err, event.ErrConfig) {
		t.Errorf("a client of the other App's orders: %v", err)
	}
}

// The command line finds the servers of an App as it finds those of dev.
func TestOwnServersAreFound(t *testing.T) {
	data := t.TempDir()
	if err := runIn(t, data, cqrsflow.Aggregate(order.Aggregate)).Ready(t.Context()); err != nil {
		t.Fatal(err)
	}
	if f, err := devfile.Find(data); err != nil || f == nil || f.Kafka == "" || f.Postgres == "" {
		t.Errorf("%+v, %v", f, err)
	}
}

// What waits for an App that ends gets an error.
func TestEnded(t *testing.T) {
	app, err := cqrsflow.New(cqrsflow.Config{Authenticate: login, Settings: map[string]string{"data": t.TempDir(), "ops.addr": "127.0.0.1:0", "dev.kafka": "127.0.0.1:0"}},
		cqrsflow.Aggregate(order.Aggregate))
	if err != nil {
		t.Fatal(err)
	}
	waiting := make(chan error, 1)
	go func() { waiting <- app.Ready(context.Background()) }()
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if err := app.Run(ended); err != nil {
		t.Errorf("stopped before it has started: %v", err)
	}
	if err := <-waiting; !errors.Is(err, event.ErrUnavailable) {
		t.Errorf("Ready: %v", err)
	}
}

func TestNewReportsMistakes(t *testing.T) {
	for want, settings := range map[string]map[string]string{
		`is it "kafka.brokers"?`: {"kafka.broker": "x:1"},
		"postgres.url":           {"kafka.brokers": "x:1"},
		"kafka.brokers (":        {"postgres.url": "postgres://x/y"},
	} {
		if _, err := cqrsflow.New(cqrsflow.Config{Settings: settings}, cqrsflow.Experiments()); !errors.Is(err, event.ErrConfig) || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: %v", settings, err)
		}
	}
}
