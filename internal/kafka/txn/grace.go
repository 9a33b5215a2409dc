package txn

import (
	"context"
	"time"
)

// WithGracePeriod returns a context that outlives ctx by the given period. This gives an open transaction time to end
// properly during shutdown, but limits the wait for unresponsive brokers or a rebalancing group. Call cancel to release
// the context.
func WithGracePeriod(ctx context.Context, gracePeriod time.Duration) (_ context.Context, cancel context.CancelFunc) {
	graceCtx, cancelGrace := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() {
		timer := time.AfterFunc(gracePeriod, cancelGrace)
		context.AfterFunc(graceCtx, func() { timer.Stop() })
	})
	return graceCtx, func() {
		stop()
		cancelGrace()
	}
}
