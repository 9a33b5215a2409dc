package txn

import (
	"context"
	"time"
)

// WithGracePeriod returns a context that ends d after ctx has ended. It gives an open transaction time to end properly
// during shutdown, but limits the wait for unresponsive brokers or a rebalancing group. Call cancel to release the
// context.
func WithGracePeriod(ctx context.Context, d time.Duration) (_ context.Context, cancel context.CancelFunc) {
	graceCtx, end := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() {
		t := time.AfterFunc(d, end)
		context.AfterFunc(graceCtx, func() { t.Stop() })
	})
	return graceCtx, func() {
		stop()
		end()
	}
}
