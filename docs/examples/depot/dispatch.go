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

// Work is the function of a recurring job. now is in UTC.
type Work func(ctx context.Context, app *cqrsflow.App, now time.Time) error

// Every returns a worker that calls work at each tick of the interval.
func Every(name string, interval time.Duration, work Work) cqrsflow.Part {
	return cqrsflow.Worker(name, func(ctx context.Context, app *cqrsflow.App) error {
		ticker := time.NewTicker(interval)
		defer ticker.Stop()
		for {
			select {
			case <-ctx.Done():
				return nil
			case now := <-ticker.C:
				if err := work(ctx, app, now.UTC()); err != nil {
					return err // cqrsflow logs the error, and starts the worker again
				}
			}
		}
	})
}

// NightlyDispatch is the worker that dispatches all paid parcels.
var NightlyDispatch = Every("dispatch", 10*time.Minute, DispatchPaid)

// DispatchPaid dispatches all paid parcels if now is between 02:00 and 03:00.
func DispatchPaid(ctx context.Context, app *cqrsflow.App, now time.Time) error {
	if now.Hour() != 2 {
		return nil
	}

	parcels, err := cqrsflow.Client(app, Parcels)
	if err != nil {
		return err
	}

	key := producer.WithIdempotencyKey(now.Format(time.DateOnly)) // the same in every call of one night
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
