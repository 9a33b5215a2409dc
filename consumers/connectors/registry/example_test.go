package registry_test

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/cli"
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/inbound"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/registry"
	"github.com/cqrsflow/cqrsflow/docs/examples/depot"
	depotv1 "github.com/cqrsflow/cqrsflow/docs/examples/depot/v1"
	"github.com/cqrsflow/cqrsflow/event"
)

// A topic has tombstones and several types of messages, of which the application needs one.
func ExampleFormat_Decode() {
	type scan = inbound.Command[*depotv1.Scan]
	arrivals := registry.Protobuf[depotv1.Arrival]()
	handle := func(ctx context.Context, record *kgo.Record) (scan, error) {
		if record.Value == nil {
			return scan{}, consumers.ErrSkip
		}

		arrival, err := arrivals.Decode(ctx, record)
		if errors.Is(err, registry.ErrOtherType) {
			return scan{}, consumers.ErrSkip
		}
		if err != nil {
			return scan{}, err
		}

		return scan{Stream: event.StreamID(arrival.Parcel), Body: &depotv1.Scan{Depot: arrival.Depot}}, nil
	}

	cli.Main(cqrsflow.Aggregate(depot.Parcels), registry.Part(), inbound.Part(inbound.Spec{
		Name:    "movements",
		Topic:   "logistics.movements",
		BeginAt: consumers.Start,
		On:      inbound.Raw(handle),
	}))
}
