package identity

import (
	"context"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/security/secret"
)

// An imported hash takes a different time to verify than the dummy hash of an unknown address, so the duration of a
// failed login would reveal that the account exists. While any imported hash is stored, all failed logins are therefore
// padded to the same duration.

const (
	// paddingInterval is the time between two searches for imported hashes.
	paddingInterval = 10 * time.Second
	// paddingFactor times the duration of the slowest hash is the padded duration. The margin is for a busy machine.
	paddingFactor = 2
	// maxPadding limits the padded duration, in case a measurement was disturbed.
	maxPadding = 4 * time.Second
)

// padFailure waits for the rest of the padded duration, after a wrong password whose verification took hashTime. The
// caller must have left its hashing slot.
func (s *Service) padFailure(ctx context.Context, hashTime time.Duration) {
	if rest := time.Duration(s.padding.Load()) - hashTime; rest > 0 {
		_ = backoff.Sleep(ctx, rest) // The login fails in either case.
	}
}

// maintainPadding updates the padded duration until ctx ends. Other processes import users too, so it polls.
func (s *Service) maintainPadding(ctx context.Context) {
	measured := map[string]time.Duration{}
	for ctx.Err() == nil {
		if err := s.updatePadding(ctx, measured); err != nil && ctx.Err() == nil {
			s.cfg.Logger.Warn("cannot measure the imported password hashes; this will be retried", "error", err)
		}

		_ = backoff.Sleep(ctx, paddingInterval) // The loop condition handles the end of ctx.
	}
}

// updatePadding sets the padded duration for the hashes that are stored now. It measures each combination of algorithm
// and parameters that is not yet in measured, and adds it.
func (s *Service) updatePadding(ctx context.Context, measured map[string]time.Duration) error {
	hashes, err := s.cfg.Accounts.ImportedHashes(ctx)
	if err != nil {
		return err
	}
	if len(hashes) > 0 {
		hashes["built-in"] = s.cfg.Passwords.Dummy() // Imported hashes can also be faster.
	}

	var slowest time.Duration
	for cost, hash := range hashes {
		if _, known := measured[cost]; !known {
			start := time.Now()
			if _, err := s.cfg.Passwords.Verify(ctx, secret.Of("a measurement"), hash); err != nil {
				return err
			}

			measured[cost] = time.Since(start)
		}

		slowest = max(slowest, measured[cost])
	}

	s.padding.Store(int64(min(paddingFactor*slowest, maxPadding)))
	return nil
}
