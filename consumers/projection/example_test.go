package projection_test

import (
	"context"
	"errors"
	"testing"
	"testing/fstest"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/projection"
	"github.com/cqrsflow/cqrsflow/consumers/projection/projectiontest"
	"github.com/cqrsflow/cqrsflow/event"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
)

// A projection has migrations, usually in an embed.FS, and statements for events. projection.Part adds it to
// an application. Package projectiontest tests it on a temporary PostgreSQL server.
func ExampleOn() {
	open := projection.Spec{
		Name: "open_orders", SchemaVersion: 1,
		Migrations: fstest.MapFS{
			"00001_open_orders.sql": {
				Data: []byte("-- +goose Up\nCREATE TABLE open_orders (id text PRIMARY KEY, customer text NOT NULL);"),
			},
		},
		On: []projection.Handler{
			projection.On(func(q *pgx.Batch, e *event.Recorded, placed *orderv1.OrderPlaced) {
				q.Queue(`INSERT INTO open_orders VALUES ($1, $2)`, string(e.Stream), placed.GetCustomer())
			}),
			projection.On(func(q *pgx.Batch, e *event.Recorded, _ *orderv1.OrderShipped) {
				q.Queue(`DELETE FROM open_orders WHERE id = $1`, string(e.Stream))
			}),
		},
	}

	_ = func(t *testing.T) { // func TestOpenOrders(t *testing.T)
		projectiontest.Given(t, open).
			When("o-1", &orderv1.OrderPlaced{Customer: "ada"}).
			When("o-2", &orderv1.OrderPlaced{Customer: "bea"}).
			When("o-2", &orderv1.OrderShipped{}).
			Then("SELECT id, customer FROM open_orders", "o-1, ada")
	}
}

// Apply replaces On if the projection needs Go code between its statements.
func ExampleSpec_apply() {
	_ = projection.Spec{
		Name:          "order_customers",
		SchemaVersion: 1,
		Migrations: fstest.MapFS{
			"00001_tables.sql": {Data: []byte("-- +goose Up\nCREATE TABLE order_customers (id text, customer text);")},
		},
		Aggregates: []string{"order"},
		Apply: func(ctx context.Context, tx pgx.Tx, b *projection.Batch) error {
			for i := range b.Events {
				e := &b.Events[i]
				placed, ok := e.Body.(*orderv1.OrderPlaced)
				if !ok {
					continue
				}
				if placed.GetCustomer() == "" {
					return consumers.DeadLetter(errors.New("the order has no customer"))
				}

				customer := projection.CleanText(placed.GetCustomer())
				_, err := tx.Exec(ctx, `INSERT INTO order_customers VALUES ($1, $2)`, string(e.Stream), customer)
				if err != nil {
					return err
				}
			}

			return nil
		},
	}
}
