package server

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/cqrsflow/cqrsflow/consumers/internal/history"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// HistoryProjection returns the built-in projection that stores all events and outcomes as rows.
func HistoryProjection() readmodel.Projection { return history.Projection() }

// expiryInterval is the pause between two searches for expired or erased outcomes and finished jobs.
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

// ClearTexts removes the texts of the application that cqrsflow has stored for some streams: the messages of refusals,
// and the errors of finished jobs. Both can quote personal data.
func (g *Groups) ClearTexts(ctx context.Context, streams []event.Address) error {
	err := readstore.StoreError(ctx, "clear the messages of refusals", history.ClearMessages(ctx, g.Store, streams))
	return cmp.Or(err, g.Queue.ClearErrors(ctx, streams))
}

// clearErasedTexts removes these texts after the erasures for which nobody calls ClearTexts, such as those of command
// handlers, and after a rebuild has brought them back. It runs until ctx ends.
func (g *Groups) clearErasedTexts(ctx context.Context) error {
	for {
		err := errors.Join(history.ClearErased(ctx, g.Store), g.Queue.ClearErasedErrors(ctx))
		if err != nil && ctx.Err() == nil {
			g.Log.Warn("the messages and errors of erased streams cannot be cleared now",
				"error", err, "retry_in", expiryInterval)
		}

		if backoff.Sleep(ctx, expiryInterval) != nil {
			return nil
		}
	}
}
