package depot

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/inbound"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/outbound"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/registry"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/registry/avro"
	depotv1 "github.com/cqrsflow/cqrsflow/docs/examples/depot/v1"
	"github.com/cqrsflow/cqrsflow/event"
)

// PartnerParts returns the topics of a partner that uses a schema registry. They are not among [Parts], so that the
// service also runs without a registry.
func PartnerParts() []cqrsflow.Part {
	return []cqrsflow.Part{registry.Part(), inbound.Part(PartnerScans), outbound.Part(PartnerArrivals)}
}

// PartnerScan has the fields of the partner's records that this service needs.
type PartnerScan struct {
	Parcel string `avro:"parcel"`
	Depot  string `avro:"depot"`
}

// ScanFormat has the reader's schema. The schema of each record comes from the registry.
var ScanFormat = avro.Format[PartnerScan](`{"type": "record", "name": "Scan", "fields": [
	{"name": "parcel", "type": "string"},
	{"name": "depot", "type": "string"}
]}`)

// PartnerScans turns each Avro record into a Scan command.
var PartnerScans = inbound.Spec{
	Name: "partner_scans", Topic: "partner.scans", BeginAt: consumers.Start,
	On: inbound.Registered(ScanFormat, partnerScanCommand),
}

func partnerScanCommand(_ context.Context, _ *kgo.Record, s *PartnerScan) (inbound.Command[*depotv1.Scan], error) {
	return inbound.Command[*depotv1.Scan]{Stream: event.StreamID(s.Parcel), Body: &depotv1.Scan{Depot: s.Depot}}, nil
}

// ArrivalFormat is the protobuf message Arrival in Confluent's framing.
var ArrivalFormat = registry.Protobuf[depotv1.Arrival]()

// PartnerArrivals tells the partner where each parcel is.
var PartnerArrivals = outbound.Spec{
	Name: "partner_arrivals", Topic: "partner.arrivals", BeginAt: consumers.Start,
	On: []outbound.Handler{outbound.Registered("partner.arrivals-value", ArrivalFormat, partnerArrival)},
}

func partnerArrival(e *event.Recorded, scanned *depotv1.Scanned) (string, *depotv1.Arrival) {
	return string(e.Stream), &depotv1.Arrival{Parcel: string(e.Stream), Depot: scanned.Depot}
}
