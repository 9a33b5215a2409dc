package depot

import (
	"context"
	"errors"
	"time"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers/schedule"
	depotv1 "github.com/cqrsflow/cqrsflow/docs/examples/depot/v1"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/query"
)

// NightlyDispatch dispatches all paid parcels at two o'clock.
var NightlyDispatch = schedule.Part(schedule.Spec{
	Name: "dispatch", Cron: "0 2 * * *", Zone: "Europe/Berlin", Run: dispatchPaid,
})

func dispatchPaid(ctx context.Context, app *cqrsflow.App, _ time.Time) error {
	parcels, err := cqrsflow.Client(app, Parcels)
	if err != nil {
		return err
	}

	for row, err := range cqrsflow.Read(app, Parcels).List(ctx, query.Equal("status", "paid")) {
		if err != nil {
			return err
		}

		_, err := parcels.Do(ctx, row.ID, &depotv1.Dispatch{})
		if rejection, ok := errors.AsType[*event.Rejection](err); ok && rejection.Code == "not_ready" {
			continue // the parcel has changed since the list was read
		}
		if err != nil {
			return err
		}
	}

	return nil
}
