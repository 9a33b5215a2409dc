package personaldata

import (
	"context"
	"fmt"

	"github.com/cqrsflow/cqrsflow/event"
)

// onOneDatabase calls work, and returns an error that wraps event.ErrUnavailable if the database was replaced
// meanwhile. Erasures and exports wait until the read model knows all streams, and then list them. After a crash or
// a failover between these steps, the database can lack streams, which the result would omit.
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
		return fmt.Errorf("%w: PostgreSQL has restarted or failed over meanwhile", event.ErrUnavailable)
	}

	return err
}
