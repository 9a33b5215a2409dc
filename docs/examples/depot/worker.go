package depot

import (
	"context"
	"time"

	"github.com/cqrsflow/cqrsflow"
)

// TariffWorker returns the worker that calls refresh once a minute, for example to reload a cache of tariffs.
func TariffWorker(refresh func(context.Context) error) cqrsflow.Part {
	return cqrsflow.Worker("tariffs", func(ctx context.Context, _ *cqrsflow.App) error {
		for {
			if err := refresh(ctx); err != nil {
				return err
			}

			select {
			case <-ctx.Done():
				return nil
			case <-time.After(time.Minute):
			}
		}
	})
}
