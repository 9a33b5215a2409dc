package depot

import (
	"embed"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers/projection"
	"github.com/cqrsflow/cqrsflow/decider"
	depotv1 "github.com/cqrsflow/cqrsflow/docs/examples/depot/v1"
	"github.com/cqrsflow/cqrsflow/event"
)

func changeDelivery(c decider.CommandInfo, _ *depotv1.Parcel, cmd *depotv1.ChangeDelivery) (decider.Events, error) {
	if c.Version == 0 {
		return nil, unknownParcel(c)
	}

	var events decider.Events
	if cmd.Address != "" {
		events = append(events, &depotv1.Redirected{Address: cmd.Address})
	}
	if cmd.Day != "" {
		events = append(events, &depotv1.Rescheduled{Day: cmd.Day})
	}

	return events, nil
}

func redirected(s *depotv1.Parcel, e *depotv1.Redirected) { s.Address = e.Address }

func rescheduled(s *depotv1.Parcel, e *depotv1.Rescheduled) { s.DeliveryDay = e.Day }

// deliveryChanged applies the old event as the new events that it stands for.
func deliveryChanged(s *depotv1.Parcel, old *depotv1.DeliveryChanged) {
	if old.Address != "" {
		redirected(s, &depotv1.Redirected{Address: old.Address})
	}
	if old.Day != "" {
		rescheduled(s, &depotv1.Rescheduled{Day: old.Day})
	}
}

//go:embed *.sql
var migrations embed.FS

// Addresses is a projection with the latest address of each redirected parcel.
var Addresses = projection.Spec{
	Name: "addresses", SchemaVersion: 1, Migrations: migrations,
	On: []projection.Handler{
		projection.On(storeAddress),
		projection.On(func(q *pgx.Batch, e *event.Recorded, old *depotv1.DeliveryChanged) {
			if old.Address != "" {
				storeAddress(q, e, &depotv1.Redirected{Address: old.Address})
			}
		}),
	},
}

func storeAddress(q *pgx.Batch, e *event.Recorded, body *depotv1.Redirected) {
	q.Queue(`INSERT INTO address (parcel, address) VALUES ($1, $2)
		ON CONFLICT (parcel) DO UPDATE SET address = excluded.address`, string(e.Stream), body.Address)
}
