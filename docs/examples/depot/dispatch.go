package depot

import (
	"context"
	"errors"
	"time"

	"github.com/cqrsflow/cqrsflow"
	depotv1 "github.com/cqrsflow/cqrsflow/docs/examples/depot/v1"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/producer"
	"github.com/cqrsflow/cqrsflow/query"
)

// DispatchPaid dispatches all paid parcels.
func DispatchPaid(ctx context.Context, app *cqrsflow.App, at time.Time) error {
	parcels, err := cqrsflow.Client(app, Parcels)
	if err != nil {
		return err
	}

	key := producer.WithIdempotencyKey(at.Format(time.DateOnly)) // the period of a daily job
	for row, err := range cqrsflow.Read(app, Parcels).List(ctx, query.Equal("status", "paid")) {
		if err != nil {
			return err
		}

		_, err := parcels.Do(ctx, row.ID, &depotv1.Dispatch{}, key)
		if rejection, ok := errors.AsType[*event.Rejection](err); ok && rejection.Code == "not_ready" {
			continue // the parcel has changed since the list was read
		}
		if err != nil {
			return err
		}
	}

	return nil
}
