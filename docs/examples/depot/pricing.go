package depot

import (
	"context"
	"errors"

	"github.com/cqrsflow/cqrsflow"
	depotv1 "github.com/cqrsflow/cqrsflow/docs/examples/depot/v1"
	"github.com/cqrsflow/cqrsflow/event"
)

// Tariffs looks up the price of a zone in cents, for example in another service.
type Tariffs func(ctx context.Context, zone string) (int32, error)

// ErrNoZone is the error of Tariffs for an unknown zone.
var ErrNoZone = errors.New("unknown zone")

// Pricing returns the part that fills in the price of each booking.
func Pricing(tariffs Tariffs) cqrsflow.Part {
	return cqrsflow.Prepare(func(ctx context.Context, _ event.StreamID, cmd *depotv1.Book) error {
		price, err := tariffs(ctx, cmd.Zone)
		if errors.Is(err, ErrNoZone) {
			return event.Reject("zone_unknown", "we do not deliver to %s", cmd.Zone)
		}
		if err != nil {
			return err
		}

		cmd.PriceCents = price
		return nil
	})
}
