package server

import (
	"context"
	"time"

	"github.com/cqrsflow/cqrsflow/consumers/internal/history"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

// HistoryProjection returns the built-in projection that stores all events and outcomes as rows.
func HistoryProjection() readmodel.Projection { return history.Projection() }

// expiryInterval is the pause between two searches for expired outcomes or finished jobs.
const expiryInterval = 10 * time.Minute

// expireOutcomes applies the setting history.rejection_retention until ctx ends.
func (g *Groups) expireOutcomes(ctx context.Context) error {
	for {
		err := history.DeleteExpired(ctx, g.Store, g.env.Settings.History.RejectionRetention)
		if err != nil && ctx.Err() == nil {
			g.env.Log.Warn("expired outcomes cannot be deleted now", "error", err, "retry_in", expiryInterval)
		}

		if backoff.Sleep(ctx, expiryInterval) != nil {
			return nil
		}
	}
}
