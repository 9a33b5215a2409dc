package cqrsflow_test

import (
	"context"
	"fmt"
	"log"
	"log/slog"
	"net/http"
	"os"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/extras/embedded"
	"github.com/cqrsflow/cqrsflow/query"
	typev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/type/v1"
)

// An application with its own router and login. With embedded.Part, the App starts Kafka and PostgreSQL unless the
// Config has their addresses.
func ExampleNew() {
	data, err := os.MkdirTemp("", "shop")
	if err != nil {
		log.Fatal(err)
	}
	defer func() { _ = os.RemoveAll(data) }()
	app, err := cqrsflow.New(cqrsflow.Config{
		Authenticate: login, // func(*http.Request) (principal.Principal, error)
		Logger:       slog.New(slog.DiscardHandler),
		DataDir:      data,
	}, cqrsflow.Aggregate(order.Aggregate, cqrsflow.List("customer")), embedded.Part())
	if err != nil {
		log.Fatal(err)
	}

	http.Handle("/v1/", app) // GET /v1/orders?customer=ada

	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error)
	go func() { ended <- app.Run(ctx) }()

	// This code serves no request, so it acts as the application itself. A handler would use principal.NewContext.
	privileged := app.Privileged()
	orders, err := cqrsflow.Client(privileged, order.Aggregate)
	if err != nil {
		log.Fatal(err)
	}

	placed, err := orders.Do(ctx, "o-1", &orderv1.PlaceOrder{Customer: "ada", Lines: []*orderv1.Line{
		{Sku: "cd-1", Name: "Kind of Blue", Quantity: 2, Price: &typev1.Money{Amount: "11.77", Currency: "USD"}},
	}})
	fmt.Println(placed.State.GetTotal().GetAmount(), err)
	for row, err := range cqrsflow.Read(privileged, order.Aggregate).List(ctx, query.Equal("customer", "ada"),
		query.After(placed.Position)) {
		fmt.Println(row.ID, row.State.GetStatus(), err)
	}

	stop()
	fmt.Println(<-ended)
	// Output:
	// 23.54 <nil>
	// o-1 ORDER_STATUS_PLACED <nil>
	// <nil>
}
