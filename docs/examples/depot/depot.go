// Package depot is a small parcel service that contains the code of the how-to guides in docs/guides. Its tests check
// that the guides show this code, and integration/guides runs their procedures. It uses only the public API.
package depot

import (
	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/inbound"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/outbound"
	"github.com/cqrsflow/cqrsflow/consumers/projection"
	"github.com/cqrsflow/cqrsflow/consumers/reactor"
	"github.com/cqrsflow/cqrsflow/docs/examples/depot/prices"
)

// Config contains the secrets of the service and its connections to other systems.
type Config struct {
	// LinkSecret signs tracking links.
	LinkSecret []byte
	// WebhookSecret is shared with the payment provider.
	WebhookSecret []byte
	// Tariffs provides the prices of parcels.
	Tariffs Tariffs
}

// Parts returns the parts of the service.
func Parts(config Config) []cqrsflow.Part {
	return []cqrsflow.Part{
		cqrsflow.Aggregate(Parcels, cqrsflow.List("status")),
		cqrsflow.Aggregate(Ledgers, cqrsflow.List("closed")),
		reactor.Part(CarryOver),
		projection.Part(Addresses),
		Pricing(config.Tariffs),
		Label, Status,
		projection.Part(prices.Projection), cqrsflow.Query(prices.Query), prices.Policy,
		Tracking(config.LinkSecret), TrackingPolicy,
		PaymentWebhook(config.WebhookSecret), PaymentPolicy,
		NightlyDispatch,
		inbound.Part(Scans),
		outbound.Part(Arrivals), outbound.Part(Locations),
	}
}
