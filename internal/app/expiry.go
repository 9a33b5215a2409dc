package app

import (
	"context"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/engine/history"
)

// expiryInterval is the pause between two searches for expired outcomes.
const expiryInterval = 10 * time.Minute

// expireOutcomes applies the setting history.rejection_retention until ctx ends.
func (p *Process) expireOutcomes(ctx context.Context) error {
	for {
		err := history.DeleteExpired(ctx, p.Store, p.Settings.History.RejectionRetention)
		if err != nil && ctx.Err() == nil {
			p.Log.Warn("expired outcomes cannot be deleted now", "error", err, "retry_in", expiryInterval)
		}

		if backoff.Sleep(ctx, expiryInterval) != nil {
			return nil
		}
	}
}
