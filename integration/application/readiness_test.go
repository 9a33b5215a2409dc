//go:build integration || full

package application_test

import (
	"context"
	"errors"
	"net/http"
	"testing"
	"testing/fstest"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/projection"
	"github.com/cqrsflow/cqrsflow/consumers/subscriber"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
)

func TestReadyAfterARestartWithFailingConsumers(t *testing.T) {
	cfg := cqrsflow.Config{DataDir: t.TempDir()}
	shop := []cqrsflow.Part{
		cqrsflow.Aggregate(order.Aggregate, cqrsflow.List("status")),
		cqrsflow.Policies(order.Policies),
	}
	t.Run("before the restart", func(t *testing.T) {
		place(t, runWith(t, cfg, shop...), "o-1", "ada")
	})

	unreachable := subscriber.Spec{Name: "mails", BeginAt: consumers.Start, On: []subscriber.Handler{
		subscriber.On(func(context.Context, *event.Recorded, *orderv1.OrderPlaced) error {
			return errors.New("the mail server is down")
		}),
	}}
	broken := projection.Spec{
		Name: "report", SchemaVersion: 1,
		Migrations: fstest.MapFS{"00001_report.sql": {Data: []byte("-- +goose Up\nCREATE TABLE report (id text);")}},
		On: []projection.Handler{projection.On(func(q *pgx.Batch, _ *event.Recorded, _ *orderv1.OrderPlaced) {
			q.Queue(`INSERT INTO report (no_such_column) VALUES (1)`)
		})},
	}
	app := runWith(t, cfg, append(shop, subscriber.Part(unreachable), projection.Part(broken))...)

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := app.Ready(ctx); err != nil {
		t.Fatalf("the process did not become ready: %v", err)
	}

	if status, body := ask(app, "/v1/orders/o-1", "ada"); status != http.StatusOK {
		t.Errorf("reading the order: %d %s", status, body)
	}
}
