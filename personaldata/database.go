package personaldata

import (
	"context"
	"fmt"

	"github.com/cqrsflow/cqrsflow/event"
)

// onOneDatabase calls work, and returns an error that wraps event.ErrUnavailable if the database was replaced
// meanwhile. An erasure waits until the read model knows all streams, and then lists them. A standby that takes over
// between these steps can lack streams, which the receipt would omit.
func onOneDatabase(ctx context.Context, identify func(context.Context) (string, error), work func() error) error {
	before, err := identify(ctx)
	if err != nil {
		return err
	}

	if err := work(); err != nil {
		return err
	}

	after, err := identify(ctx)
	if err == nil && after != before {
		return fmt.Errorf("%w: PostgreSQL has restarted or failed over during the erasure", event.ErrUnavailable)
	}

	return err
}
