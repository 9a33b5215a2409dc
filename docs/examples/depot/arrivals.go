package depot

import (
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/outbound"
	depotv1 "github.com/cqrsflow/cqrsflow/docs/examples/depot/v1"
	"github.com/cqrsflow/cqrsflow/event"
)

// Arrivals tells other teams where each parcel is.
var Arrivals = outbound.Spec{
	Name:    "arrivals",        // never change it: the position in the log is stored under this name
	Topic:   "public.arrivals", // the topic in Kafka
	BeginAt: consumers.Start,   // also publish all past events; consumers.End publishes only new events
	On: []outbound.Handler{
		outbound.On(func(e *event.Recorded, scanned *depotv1.Scanned) (string, *depotv1.Arrival) {
			if scanned.Depot == "workshop" {
				return "", nil // publish nothing for this event
			}

			return string(e.Stream), &depotv1.Arrival{Parcel: string(e.Stream), Depot: scanned.Depot}
		}),
	},
}

// Locations fills a compacted topic with the depot of each parcel, as plain text.
var Locations = outbound.Spec{
	Name: "locations", Topic: "public.locations", BeginAt: consumers.Start,
	On: []outbound.Handler{
		outbound.Raw(func(e *event.Recorded, scanned *depotv1.Scanned) ([]outbound.Record, error) {
			return []outbound.Record{{Key: []byte(e.Stream), Value: []byte(scanned.Depot)}}, nil
		}),
		outbound.Tombstone(func(e *event.Recorded, _ *depotv1.Dispatched) string { return string(e.Stream) }),
	},
}
