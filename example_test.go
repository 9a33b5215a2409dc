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
	"github.com/cqrsflow/cqrsflow/examples/shop/purchases"
	"github.com/cqrsflow/cqrsflow/examples/shop/sales"
	typev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/type/v1"
)

// The whole command line, with aggregates and read models of your own: go run . dev
func ExampleMain() {
	cqrsflow.Main(
		cqrsflow.Aggregate(order.Aggregate, cqrsflow.List("customer", "status"), cqrsflow.Search("notes.text")),
		cqrsflow.Reactor(purchases.Reactor),
		cqrsflow.ReadModel(sales.Daily),
		cqrsflow.Query(sales.ByDay),
		cqrsflow.Accounts(),
	)
}

// A program that has a router and a login of its own. Without the addresses of servers, the App runs its own Kafka and
// PostgreSQL.
func ExampleNew() {
	data, err := os.MkdirTemp("", "shop")
	if err != nil {
		log.Fatal(err)
	}
	defer func() { _ = os.RemoveAll(data) }()
	app, err := cqrsflow.New(cqrsflow.Config{
		Authenticate: login, // func(*http.Request) (principal.Principal, error)
		Logger:       slog.New(slog.DiscardHandler),
		Settings:     map[string]string{"data": data, "ops.addr": "127.0.0.1:0", "dev.kafka": "127.0.0.1:0"},
	}, cqrsflow.Aggregate(order.Aggregate, cqrsflow.List("customer")))
	if err != nil {
		log.Fatal(err)
	}
	http.Handle("/v1/", app) // GET /v1/orders?customer=ada

	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error)
	go func() { ended <- app.Run(ctx) }()

	orders, err := cqrsflow.Client(app, order.Aggregate)
	if err != nil {
		log.Fatal(err)
	}
	placed, err := orders.Do(ctx, "o-1", &orderv1.PlaceOrder{Customer: "ada", Lines: []*orderv1.Line{
		{Sku: "cd-1", Name: "Kind of Blue", Quantity: 2, Price: &typev1.Money{Amount: "11.77", Currency: "USD"}}}})
	fmt.Println(placed.State.GetTotal().GetAmount(), err)

	stop()
	fmt.Println(<-ended)
	// Output:
	// 23.54 <nil>
	// <nil>
}
