package depot_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/cqrsflowtest"
	"github.com/cqrsflow/cqrsflow/docs/examples/depot"
	depotv1 "github.com/cqrsflow/cqrsflow/docs/examples/depot/v1"
	"github.com/cqrsflow/cqrsflow/event"
)

var config = depot.Config{
	LinkSecret:    []byte("known only to the service"),
	WebhookSecret: []byte("shared with the provider"),
	Tariffs: func(_ context.Context, zone string) (int32, error) {
		switch zone {
		case "domestic":
			return 490, nil
		case "offline":
			return 0, event.ErrUnavailable
		default:
			return 0, depot.ErrNoZone
		}
	},
}

func TestAYearOfDispatches(t *testing.T) {
	start := time.Date(2027, time.January, 1, 9, 0, 0, 0, time.UTC)
	mem := cqrsflowtest.InMemory(t, start, depot.Parts(config)...)
	mem.Send(depot.Parcels, "p-1", &depotv1.Book{Zone: "domestic", PriceCents: 490})
	mem.Send(depot.Parcels, "p-1", &depotv1.Pay{Payment: "pay-1"})

	mem.StubJob("dispatch", func(time.Time) {
		for id, parcel := range mem.States(depot.Parcels) {
			if parcel.Status == "paid" {
				mem.Send(depot.Parcels, id, &depotv1.Dispatch{})
			}
		}
	})
	mem.AdvanceTo(start.AddDate(1, 0, 0))

	require.Equal(t, "dispatched", mem.State(depot.Parcels, "p-1").Status)
	require.Len(t, mem.Periods("dispatch"), 365)
}
