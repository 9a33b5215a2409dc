package depot

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/inbound"
	depotv1 "github.com/cqrsflow/cqrsflow/docs/examples/depot/v1"
	"github.com/cqrsflow/cqrsflow/event"
)

// ScanRecord is the other team's JSON.
type ScanRecord struct{ ScanID, Parcel, Depot string }

// Scans turns each record into a Scan command.
var Scans = inbound.Spec{
	Name:     "scans",                    // never change it: the progress and the command IDs depend on it
	Topic:    "logistics.scans",          // the topic in Kafka
	BeginAt:  consumers.End,              // only new records; consumers.Start also reads the old ones
	RetryOn:  []string{"parcel_unknown"}, // this rejection means that the record has come too early
	RetryFor: 48 * time.Hour,             // the default is 24 hours
	On:       inbound.JSON(scanCommand),
}

func scanCommand(_ context.Context, _ *kgo.Record, s ScanRecord) (inbound.Command[*depotv1.Scan], error) {
	return inbound.Command[*depotv1.Scan]{
		Stream: event.StreamID(s.Parcel),
		ID:     s.ScanID,
		Body:   &depotv1.Scan{Depot: s.Depot},
	}, nil
}
