//go:build integration || full

package application_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/subscriber"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/examples/shop"
	"github.com/cqrsflow/cqrsflow/examples/shop/customer"
	customerv1 "github.com/cqrsflow/cqrsflow/examples/shop/customer/v1"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/examples/shop/sales"
	"github.com/cqrsflow/cqrsflow/query"
	typev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/type/v1"
)

func send(t *testing.T, app *cqrsflow.App, id event.StreamID, command proto.Message) event.Position {
	t.Helper()
	orders, err := cqrsflow.Client(app, order.Aggregate)
	if err != nil {
		t.Fatal(err)
	}

	done, err := orders.Do(t.Context(), id, command)
	if err != nil {
		t.Fatal(err)
	}

	return done.Position
}

func place(t *testing.T, app *cqrsflow.App, id event.StreamID, customer string) event.Position {
	t.Helper()
	return send(t, app, id, &orderv1.PlaceOrder{
		Customer: customer,
		Lines: []*orderv1.Line{
			{Sku: "x", Name: "Kind of Blue", Quantity: 1, Price: &typev1.Money{Amount: "1.00", Currency: "USD"}},
		},
	})
}

// rows returns the IDs in a list, or its error.
func rows[S any](_ *testing.T, list iter.Seq2[query.Row[S], error]) string {
	var ids []string
	for row, err := range list {
		if err != nil {
			return err.Error()
		}

		ids = append(ids, string(row.ID))
	}

	return strings.Join(ids, " ")
}

func TestTypedReads(t *testing.T) {
	t.Parallel()
	seen := make(chan string, 1)
	app := run(t, append(shop.Parts(), subscriber.Part(subscriber.Spec{
		Name:    "receipts",
		BeginAt: consumers.Start,
		On: []subscriber.Handler{
			subscriber.On(func(ctx context.Context, e *event.Recorded, _ *orderv1.OrderPaid) error {
				row, err := cqrsflow.Read(cqrsflow.FromContext(ctx), order.Aggregate).State(ctx, e.Stream,
					query.After(e.Position()))
				seen <- fmt.Sprint(row.State.GetStatus(), err)
				return nil
			}),
		},
	}))...)
	as := func(user, role string) context.Context {
		return principal.NewContext(t.Context(), principal.Principal{
			Kind:  principal.User,
			ID:    user,
			Roles: []string{role},
		})
	}
	ada := as("ada", "customer")
	eve := as("eve", "customer")
	service := t.Context()
	all := []event.Position{place(t, app, "a-1", "ada"), place(t, app, "a-2", "ada"), place(t, app, "b-1", "bea")}
	unpaid := time.Now()
	after := query.After(append(all, send(t, app, "a-1", &orderv1.PayOrder{}))...)
	orders := cqrsflow.Read(app, order.Aggregate)

	for name, c := range map[string]struct {
		ctx     context.Context
		id      event.StreamID
		option  query.Option
		version event.Version
		err     error
	}{
		"now":                     {ada, "a-1", after, 2, nil},
		"at a version":            {service, "a-1", query.AtVersion(1), 1, nil},
		"at a time":               {service, "a-1", query.RecordedAt(unpaid), 1, nil},
		"too early":               {service, "a-1", query.EffectiveAt(unpaid.Add(-time.Hour)), 0, query.ErrNotYet},
		"of somebody else":        {eve, "a-1", after, 0, event.ErrNotFound},
		"the past, as a customer": {ada, "a-1", query.AtVersion(1), 0, query.ErrDenied},
		"anonymous": {
			principal.NewContext(service, principal.Principal{}),
			"a-1",
			after,
			0,
			query.ErrDenied,
		},
		"none":               {service, "none", after, 0, event.ErrNotFound},
		"no ID":              {service, "no ID", after, 0, event.ErrInvalid},
		"an option of lists": {service, "a-1", query.Search("blue"), 0, event.ErrInvalid},
	} {
		if row, err := orders.State(c.ctx, c.id, after, c.option); !errors.Is(err, c.err) || row.Version != c.version ||
			(row.State.GetPaidAt() != nil) != (c.version == 2) {
			t.Errorf("the state %s: %+v, %v", name, row, err)
		}
	}

	byID := query.Sort("id")
	single := query.PageSize(1)
	for want, list := range map[string]iter.Seq2[query.Row[*orderv1.OrderState], error]{
		"a-1 a-2 b-1": orders.List(service, after, byID, single),
		"a-2 a-1":     orders.List(ada, after, query.Sort("-id")),
		"a-1": orders.List(service, after,
			query.Equal("status", orderv1.OrderStatus_ORDER_STATUS_PAID), query.AtLeast("paidAt", unpaid)),
		"b-1":                           orders.List(as("bea", "customer"), after, query.Search("blu")),
		"":                              orders.List(eve, after),
		"read order: permission denied": orders.List(as("eve", "nobody")),
		`invalid: the filter on "customer" has no values`: orders.List(service,
			query.In("customer", []string{})),
		"b-1 a-2 a-1": orders.List(service, after, query.Sort("-id"), single,
			query.In("customer", []string{"ada", "bea"})),
		"a-2 b-1": orders.List(service, after, byID,
			query.In("status", orderv1.OrderStatus_ORDER_STATUS_PLACED, "shipped")),
		"read order: invalid: customer: it has 10000 values": orders.List(service,
			query.In("customer", slices.Repeat([]string{"ada"}, 10_000))),
		"invalid: query.Facets":                                  orders.List(service, query.Facets("status")),
		"read order: invalid: color: the list has no such field": orders.List(service, query.Equal("color", "red")),
	} {
		if got := rows(t, list); got != want &&
			(!strings.Contains(want, "invalid") && !strings.HasPrefix(want, "read") || !strings.HasPrefix(got, want)) {
			t.Errorf("the list is %q, want %q", got, want)
		}
	}

	paid := query.Equal("status", orderv1.OrderStatus_ORDER_STATUS_PAID)
	for name, tc := range map[string]struct {
		filter query.Option
		want   string
	}{
		"not":                   {query.Not(paid), "a-2 b-1"},
		"not twice":             {query.Not(query.Not(paid)), "a-1"},
		"not in":                {query.Not(query.In("customer", "ada", "eve")), "b-1"},
		"at most an amount":     {query.AtMost("total", "0.99"), ""},
		"before a time":         {query.EarlierThan("paidAt", unpaid.Add(time.Hour)), "a-1"},
		"not, with unset times": {query.Not(query.AtLeast("paidAt", unpaid)), "a-2 b-1"},
		"all of a single field": {
			query.AllOf("customer", "ada"),
			"read order: invalid: customer: query.AllOf needs a repeated field",
		},
	} {
		if got := rows(t, orders.List(service, after, byID, tc.filter)); got != tc.want {
			t.Errorf("filter %q selects %q, want %q", name, got, tc.want)
		}
	}

	if got := rows(t, orders.List(ada, after, query.Not(query.Equal("customer", "ada")))); got != "" {
		t.Errorf("a negated filter shows the orders %q of other customers", got)
	}

	var history []string
	for e, err := range orders.Events(service, "a-1", after, single) {
		history = append(history, fmt.Sprintf("%d %T %v", e.Version, e.Body, err))
	}

	for _, err := range orders.Events(ada, "a-1") {
		history = append(history, fmt.Sprint(errors.Is(err, query.ErrDenied)))
	}

	if got := strings.Join(history, ", "); got != "1 *orderv1.OrderPlaced <nil>, 2 *orderv1.OrderPaid <nil>, true" {
		t.Error(got)
	}

	if days, err := cqrsflow.RunQuery(service, app, sales.ByDay, after); err != nil || len(days.Items) != 1 {
		t.Errorf("the program's own query: %+v, %v", days, err)
	}

	if _, err := cqrsflow.RunQuery(ada, app, sales.ByDay); !errors.Is(err, query.ErrDenied) {
		t.Errorf("the same, as a customer: %v", err)
	}

	if got := <-seen; got != "ORDER_STATUS_PAID <nil>" {
		t.Errorf("the subscriber read %s", got)
	}

	customers := cqrsflow.Read(app, customer.Aggregate)
	if got := rows(t, customers.List(service)); !strings.Contains(got, "use cqrsflow.ListViews") {
		t.Errorf("the states of a list that has views: %s", got)
	}

	// a reactor sends it
	for got := ""; got != "ada"; got = rows(t,
		cqrsflow.ListViews[*customerv1.Customer](service, customers, query.AtLeast("orders", 1))) {
		if got != "" {
			t.Fatal(got)
		}
	}
}
