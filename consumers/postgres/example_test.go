package postgres_test

import (
	"testing"
	"testing/fstest"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers/postgres"
	"github.com/cqrsflow/cqrsflow/consumers/postgres/postgrestest"
	"github.com/cqrsflow/cqrsflow/event"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
)

// A read model has migrations, usually in an embed.FS, and statements for events. cqrsflow.Projection adds it to a
// program. Package postgrestest runs it on a PostgreSQL of its own.
func ExampleOn() {
	open := postgres.Spec{
		Name: "open_orders", SchemaVersion: 1,
		Migrations: fstest.MapFS{
			"00001_open_orders.sql": {
				Data: []byte("-- +goose Up\nCREATE TABLE open_orders (id text PRIMARY KEY, customer text NOT NULL);"),
			},
		},
		On: []postgres.Handler{
			postgres.On(func(q *pgx.Batch, e *event.Recorded, placed *orderv1.OrderPlaced) {
				q.Queue(`INSERT INTO open_orders VALUES ($1, $2)`, string(e.Stream), placed.GetCustomer())
			}),
			postgres.On(func(q *pgx.Batch, e *event.Recorded, _ *orderv1.OrderShipped) {
				q.Queue(`DELETE FROM open_orders WHERE id = $1`, string(e.Stream))
			}),
		},
	}

	_ = func(t *testing.T) { // func TestOpenOrders(t *testing.T)
		postgrestest.Given(t, open).
			When("o-1", &orderv1.OrderPlaced{Customer: "ada"}).
			When("o-2", &orderv1.OrderPlaced{Customer: "bea"}).
			When("o-2", &orderv1.OrderShipped{}).
			Then("SELECT id, customer FROM open_orders", "o-1, ada")
	}
}
