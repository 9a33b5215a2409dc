package httpapi_test

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/consumers/enginetest"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/internal/testkit/apitest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/livetest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/query"
	queryserver "github.com/cqrsflow/cqrsflow/query/server"
	typev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/type/v1"
)

// newLiveWithJoins serves /v1/count/VIEW, queries of the daily sales that count the rows of a view, and declare its
// read model. They respond with 404 if there are no rows.
func newLiveWithJoins(t *testing.T) *live {
	return newLiveWith(t, func(cfg *queryserver.Config) {
		cfg.Queries = []queryserver.Query{
			countOf("daily_sales"),
			countOf("orders", readstore.Model{Name: "orders", Aggregates: []string{"order"}}),
			countOf("history_events", readstore.HistoryModel),
		}
	})
}

func countOf(view string, joins ...readstore.Model) queryserver.Query {
	count := queryserver.Query{Reads: apitest.SalesModel, Action: "daily_sales.read"}
	count.Operation = queryserver.OperationOf(query.Spec[int]{
		Path: "/v1/count/" + view, Model: apitest.SalesModel.Name,
		Handle: func(ctx context.Context, r *query.Request) (n int, err error) {
			err = r.Tx.QueryRow(ctx, `SELECT count(*) FROM `+view).Scan(&n)
			if err == nil && n == 0 {
				return 0, event.ErrNotFound
			}

			return n, err
		},
	})
	count.Reads.Joins = joins
	count.JoinActions = map[string][]string{"orders": {"orders.read"}, "history": {"orders.history"}}
	return count
}

var oneLineOrder = &orderv1.PlaceOrder{Customer: "ada", Lines: []*orderv1.Line{
	{Sku: "x", Quantity: 1, Price: &typev1.Money{Amount: "1.00", Currency: "USD"}},
}}

func TestAQueryCannotJoinAReadModelThatIsBeingFilled(t *testing.T) {
	l := newLiveWithJoins(t)
	for model, view := range map[string]string{"orders": "orders", "history": "history_events"} {
		l.side.Reset(model)
		path := "/v1/count/" + view
		poll.Until(t, path+" is refused", func() bool { return l.get(path, "Prefer", "wait=0").Status == 503 })
		l.get("/v1/count/daily_sales").Want(404)

		l.side.MarkFilled(model)
		l.get(path).Want(404)
	}
}

func TestAQueryWaitsForItsWriteInTheReadModelsThatItJoins(t *testing.T) {
	l := newLiveWithJoins(t)
	events, outcome := l.side.Decide("order", "o-1", oneLineOrder, time.Now(), time.Now())
	position := outcome.Position.String()
	l.side.Apply("daily_sales", events...)
	l.get("/v1/count/daily_sales", "Cqrs-After", position).Want(404)
	l.get("/v1/count/orders", "Cqrs-After", position, "Prefer", "wait=0").Want(503)

	l.side.Apply("orders", events...)
	assert.JSONEq(t, "1", l.get("/v1/count/orders", "Cqrs-After", position).Want(200).Body)

	l.side.Apply("history", events...)
	l.side.DeadLetter("history", "order", "o-1")
	poll.Until(t, "the dead letter is seen", func() bool {
		return l.get("/v1/count/history_events").Want(200).Header.Get("Cqrs-Stale") == "dead-letters"
	})
	l.get("/v1/count/history_events", "Cqrs-After", position).Want(503)
	l.get("/v1/count/orders", "Cqrs-After", position).Want(200)
}

func TestALiveQueryRunsAgainWhenAReadModelThatItJoinsChanges(t *testing.T) {
	l := newLiveWithJoins(t)
	l.side.Command("order", "o-1", oneLineOrder, time.Now())
	stream := livetest.Open(t, 200, l.url+"/v1/count/orders")

	// The first changes could also be found by the run that follows the start of the stream.
	began := time.Now()
	for _, count := range []string{"2", "3", "4"} {
		events, _ := l.side.Decide("order", "o-"+count, oneLineOrder, time.Now(), time.Now())
		l.side.Apply("orders", events...)
		stream.Until(t, count)
	}

	assert.Less(t, time.Since(began), reads.LiveRefresh/2, "the changes must not wait for the periodic run")
}

// A command without events, such as a rejected one, has the position of another stream's command.
func TestADeadLetterAtAPositionFailsOnlyTheQueriesThatCouldIncludeIt(t *testing.T) {
	l := newLive(t)
	l.side.Command("order", "good", oneLineOrder, time.Now())
	at := l.side.Command("order", "bad", oneLineOrder, time.Now()).Position
	for model, suffix := range map[string]string{"orders": "", "history": "/state"} {
		l.side.DeadLetter(model, "order", "bad")
		get := func(path string) apitest.Reply { return l.get(path+suffix, "Cqrs-After", at.String()) }
		poll.Until(t, "the dead letter is seen", func() bool { return get("/v1/orders/bad").Status == 503 })
		get("/v1/orders/good").Want(200)
		get("/v1/orders/missing").Want(404)
	}

	l.get("/v1/orders", "Cqrs-After", at.String()).Want(503)

	check := func(tenant string) error {
		ctx := principal.NewContext(t.Context(), principal.Principal{Kind: principal.User, ID: "ada", Tenant: tenant})
		return l.service.CheckApplied(ctx, apitest.SalesModel, []event.Position{at})
	}
	l.side.DeadLetter("daily_sales", "order", "acme/bad")
	poll.Until(t, "the tenant's dead letter is seen", func() bool { return check("acme") != nil })
	assert.NoError(t, check("globex"), "the dead letter of another tenant")

	l.side.DeadLetter("daily_sales", "order", "shared")
	assert.ErrorIs(t, check("globex"), query.ErrBehind, "the dead letter of a stream without a tenant")
}

// A process that was frozen has not read the checkpoints since the database was replaced.
func TestAWaiterThatHasNotRunFindsThatAReadModelIsFilledAgain(t *testing.T) {
	side := enginetest.New(t)
	side.MarkFilled("orders")
	waiter, err := readstore.NewWaiter(readstore.WaiterConfig{Pool: side.Pool(), Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	l := newLiveWith(t, func(*queryserver.Config) {}, func(s *apitest.Setup) { s.IsRefilling = waiter.IsRefilling })
	l.get("/v1/orders/o-1").Want(404)

	side.Reset("orders")
	l.get("/v1/orders/o-1").Want(503)
}
