package txn

import (
	"context"
	"time"
)

// WithGracePeriod returns a context that ends d after ctx does. It gives a transaction that has begun the time to end
// properly, but does not wait longer than the process has for brokers that do not answer or a group that rebalances.
// Call cancel to release it.
func WithGracePeriod(ctx context.Context, d time.Duration) (_ context.Context, cancel context.CancelFunc) {
	late, end := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() {
		t := time.AfterFunc(d, end)
		context.AfterFunc(late, func() { t.Stop() })
	})
	return late, func() {
		stop()
		end()
	}
}
