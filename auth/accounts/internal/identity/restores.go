package identity

import (
	"context"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
)

// restoreCheckInterval limits how long ended sessions and erased users are valid again after a restore.
const restoreCheckInterval = 5 * time.Second

// watchForRestores repairs the tables whenever they have been restored from a dump or a snapshot, until ctx ends.
func (s *Service) watchForRestores(ctx context.Context) {
	for ctx.Err() == nil {
		isRestored, err := s.cfg.Accounts.RepairIfRestored(ctx)
		switch {
		case err != nil && ctx.Err() == nil:
			s.cfg.Logger.Warn("cannot check whether the accounts were restored; this will be retried", "error", err)
		case err == nil && isRestored:
			s.cfg.Logger.Warn("the accounts were restored, so all sessions have ended, and erasures were repeated")
		}

		_ = backoff.Sleep(ctx, restoreCheckInterval) // The loop condition handles the end of ctx.
	}
}
