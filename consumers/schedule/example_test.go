package schedule_test

import (
	"context"
	"time"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers/schedule"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/producer"
	"github.com/cqrsflow/cqrsflow/query"
)

// Every night, all paid orders are shipped.
func ExamplePart() {
	ship := func(ctx context.Context, app *cqrsflow.App, at time.Time) error {
		orders, err := cqrsflow.Client(app, order.Aggregate)
		if err != nil {
			return err
		}

		key := producer.WithIdempotencyKey(at.Format(time.DateOnly))
		for paid, err := range cqrsflow.Read(app, order.Aggregate).List(ctx, query.Equal("status", "paid")) {
			if err != nil {
				return err
			}

			if _, err := orders.Do(ctx, paid.ID, &orderv1.ShipOrder{}, key); err != nil {
				return err
			}
		}

		return nil
	}

	_ = []cqrsflow.Part{
		cqrsflow.Aggregate(order.Aggregate, cqrsflow.List("status")),
		schedule.Part(schedule.Spec{Name: "shipping", Cron: "30 2 * * *", Location: "Europe/Berlin", Run: ship}),
	}
}
