package cqrsflowtest

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch"
	"github.com/cqrsflow/cqrsflow/consumers/reactor"
	"github.com/cqrsflow/cqrsflow/consumers/replies"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/examples/shop/baskets"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/extras/embedded"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
	"github.com/cqrsflow/cqrsflow/query"
	typev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/type/v1"
)

// selfShipping clears the field of its deadline when an order is shipped. Otherwise the system would never be idle.
var selfShipping = order.Aggregate.With(decider.Apply(func(s *orderv1.OrderState, _ *orderv1.OrderShipped) {
	s.Status = orderv1.OrderStatus_ORDER_STATUS_SHIPPED
	s.PaidAt = nil
}))

var offIndex = elasticsearch.Index{
	Name:       baskets.Index.Name,
	Version:    1,
	Definition: baskets.Index.Definition,
	Documents: elasticsearch.From(selfShipping,
		func(*elasticsearch.Source, *orderv1.OrderState) any { return nil }),
}

// heldReactor annotates cancelled orders, except while a test locks hold.
var (
	hold        sync.Mutex
	heldReactor = reactor.Spec{Name: "held", BeginAt: consumers.Start, On: []reactor.Handler{
		reactor.Handle(func(e *event.Recorded, _ *orderv1.OrderCancelled) (event.StreamID, *orderv1.AnnotateOrder) {
			hold.Lock()
			defer hold.Unlock()
			return e.Stream, &orderv1.AnnotateOrder{Text: "cancelled"}
		}),
	}}
)

func TestMain(m *testing.M) {
	Main(m, cqrsflow.Config{
		Prefix:  "shop",
		DataDir: "/nowhere",
		Kafka:   []kgo.Opt{kgo.SeedBrokers("production.invalid:9092")},
		Authenticate: func(r *http.Request) (principal.Principal, error) {
			return principal.Principal{Kind: principal.User, ID: r.Header.Get("User"), Roles: []string{"customer"}}, nil
		},
	},
		cqrsflow.Aggregate(selfShipping, cqrsflow.List("status", "paid_at"),
			cqrsflow.Deadline("paid_at", &orderv1.ShipOrder{}, cqrsflow.DueTime)),
		reactor.Part(heldReactor),
		cqrsflow.Policies(order.Policies),
		cqrsflow.Policies(limitPolicy),
		elasticsearch.Config{URL: []string{"a URL that would fail the start"}}.Part(offIndex),
		cqrsflow.Query(baskets.ByLoyalty),
		embedded.Part())
}

// A query that waits for the position of a command sees its effect.
func TestSystem(t *testing.T) {
	testmode.RequireServers(t)
	orders := Client(t, selfShipping)
	if _, err := orders.Do(t.Context(), "o-1", &orderv1.PayOrder{}); !errors.As(err, new(*event.Rejection)) {
		t.Errorf("paid an order that does not exist: %v", err)
	}

	placed, err := orders.Do(t.Context(), "o-1", &orderv1.PlaceOrder{Customer: "ada", Lines: []*orderv1.Line{
		{Sku: "cd-1", Quantity: 2, Price: &typev1.Money{Amount: "11.77", Currency: "USD"}},
	}})
	if err != nil {
		t.Fatal(err)
	}

	if got, err := Read(t, selfShipping).State(AsUser(t, "ada", "customer"), "o-1",
		query.After(placed.Position)); err != nil || got.State.Customer != "ada" {
		t.Errorf("the order is %+v, %v", got, err)
	}

	Await(t, selfShipping, "o-1", func(s *orderv1.OrderState) bool { return s.Customer == "ada" })

	// The application's authentication, policies and prefix apply.
	for user, want := range map[string]int{"ada": http.StatusOK, "eve": http.StatusNotFound} {
		r := httptest.NewRequest(http.MethodGet, "/v1/orders/o-1", nil)
		w := httptest.NewRecorder()
		r.Header = http.Header{"User": {user}, "Cqrs-After": {placed.Position.String()}}
		Start(t).App.ServeHTTP(w, r)
		if w.Code != want {
			t.Errorf("%s got status %d, want %d", user, w.Code, want)
		}
	}

	db, err := pgx.Connect(t.Context(), Start(t).PostgresURL)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close(t.Context())
	var status string
	err = db.QueryRow(t.Context(), "SELECT status FROM shop_views.orders WHERE id = 'o-1'").Scan(&status)
	if err != nil || status != "placed" {
		t.Errorf("got %q, %v, want the status placed", status, err)
	}
}

// A system that is stopped leaves no data behind.
func TestStop(t *testing.T) {
	testmode.RequireServers(t)
	s, err := start(nil, current.config, current.parts)
	if err != nil {
		t.Fatal(err)
	}

	if err := s.close(); err != nil {
		t.Error(err)
	}

	if _, err := os.Stat(s.dir); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("%s: got %v, want os.ErrNotExist", s.dir, err)
	}
}

func TestQueryOfAnIndexThatIsOff(t *testing.T) {
	testmode.RequireServers(t)
	_, err := cqrsflow.RunQuery(t.Context(), Start(t).App, baskets.ByLoyalty)
	require.ErrorIs(t, err, event.ErrUnavailable)
	assert.ErrorContains(t, err, "Elasticsearch is not configured")

	_, err = cqrsflow.RunQuery(AsUser(t, "ada", "customer"), Start(t).App, baskets.ByLoyalty)
	assert.ErrorIs(t, err, query.ErrDenied)
}

// The servers of the shared system play the given servers of a second system.
func TestGivenServersKeepEverythingElse(t *testing.T) {
	testmode.RequireServers(t)
	host := Start(t)
	given := func(context.Context) (Servers, error) {
		return Servers{Brokers: []string{host.Broker}, PostgresURL: host.PostgresURL}, nil
	}
	names := func() []string {
		topics, err := kadm.NewClient(host.kafka).ListTopics(t.Context())
		require.NoError(t, err)
		groups, err := kadm.NewClient(host.kafka).ListGroups(t.Context())
		require.NoError(t, err)
		rows, _ := host.services.Consumers.Store.Pool().Query(t.Context(), `SELECT nspname FROM pg_namespace`)
		all, err := pgx.AppendRows(slices.Concat(topics.Names(), groups.Groups()), rows, pgx.RowTo[string])
		require.NoError(t, err)
		return all
	}
	before := names()
	orders := cqrsflow.Aggregate(selfShipping, cqrsflow.List())

	guest, err := start(given, cqrsflow.Config{Prefix: host.Prefix}, []cqrsflow.Part{orders})
	require.NoError(t, err)
	assert.Subset(t, names(), []string{guest.Prefix + ".order.events", guest.Prefix + "_views"})
	require.NoError(t, guest.close())
	assert.Subset(t, names(), before)
	poll.Until(t, "the guest's objects are gone", func() bool { // The client caches the topics for a moment.
		return !strings.Contains(fmt.Sprint(names()), guest.Prefix)
	})

	foreign := replies.Config{Topics: []string{"billing=billing.replies"}}.Part()
	_, err = start(given, cqrsflow.Config{}, []cqrsflow.Part{orders, foreign})
	assert.ErrorContains(t, err, "could belong to somebody else")
}

func TestAwaitIdleWaitsForDeadlinesAndLists(t *testing.T) {
	testmode.RequireServers(t)
	orders := Client(t, selfShipping)
	line := &orderv1.Line{Sku: "cd-1", Quantity: 1, Price: &typev1.Money{Amount: "1.00", Currency: "USD"}}
	_, err := orders.Do(t.Context(), "idle", &orderv1.PlaceOrder{Customer: "ida", Lines: []*orderv1.Line{line}})
	require.NoError(t, err)
	_, err = orders.Do(t.Context(), "idle", &orderv1.PayOrder{})
	require.NoError(t, err)

	AwaitIdle(t)

	got, err := Read(t, selfShipping).State(t.Context(), "idle")
	require.NoError(t, err)
	assert.Equal(t, orderv1.OrderStatus_ORDER_STATUS_SHIPPED, got.State.GetStatus())
}

func TestAReactorWithAnUnhandledEventIsNotIdle(t *testing.T) {
	testmode.RequireServers(t)
	orders := Client(t, selfShipping)
	line := &orderv1.Line{Sku: "cd-1", Quantity: 1, Price: &typev1.Money{Amount: "1.00", Currency: "USD"}}
	_, err := orders.Do(t.Context(), "held", &orderv1.PlaceOrder{Customer: "ida", Lines: []*orderv1.Line{line}})
	require.NoError(t, err)
	AwaitIdle(t)

	hold.Lock()
	release := sync.OnceFunc(hold.Unlock)
	defer release()
	_, err = orders.Do(t.Context(), "held", &orderv1.CancelOrder{})
	require.NoError(t, err)

	limit := 100 * time.Millisecond
	poll.Within(t, awaitTimeout, "the reactor is reported as busy", func() bool {
		limit *= 2 // a busy machine needs longer for a measurement
		ctx, cancel := context.WithTimeout(t.Context(), limit)
		defer cancel()
		_, err := Start(t).services.Consumers.AwaitIdle(ctx)
		require.Error(t, err, "the system is idle")
		return strings.Contains(err.Error(), "held is busy")
	})

	release()
	AwaitIdle(t)
}
