package identity

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
)

// An imported hash takes a different time to verify than the dummy hash of an unknown address, so the duration of a
// failed login would reveal that the account exists. While any imported hash is stored, all failed logins are therefore
// padded to the same duration.

const (
	// paddingInterval is the time between two searches for imported hashes.
	paddingInterval = 10 * time.Second
	// paddingRetryDelay is the time after a failed search. It is short, because logins may be waiting.
	paddingRetryDelay = time.Second
	// paddingFactor times the duration of the slowest hash is the padded duration. The margin is for a busy machine.
	paddingFactor = 2
	// maxPadding limits the padded duration, in case a measurement was disturbed.
	maxPadding = 4 * time.Second
)

// awaitPadding waits for the first measurement after the start. Its error wraps the context's error.
func (s *Service) awaitPadding(ctx context.Context) error {
	select {
	case <-s.paddingKnown:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("wait for the measurement of the imported password hashes: %w", ctx.Err())
	}
}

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
	admitLogins := sync.OnceFunc(func() { close(s.paddingKnown) })
	for ctx.Err() == nil {
		wait := paddingInterval
		if err := s.updatePadding(ctx, measured); err == nil {
			admitLogins()
		} else if ctx.Err() == nil {
			s.cfg.Logger.Warn("cannot measure the imported password hashes; this will be retried", "error", err)
			wait = paddingRetryDelay
		}

		_ = backoff.Sleep(ctx, wait) // The loop condition handles the end of ctx.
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
			_, err := s.cfg.Passwords.Verify(ctx, secret.Of("a measurement"), hash)
			if errors.Is(err, event.ErrUndecodable) { // One damaged hash must not prevent all logins.
				continue
			}
			if err != nil {
				return err
			}

			measured[cost] = time.Since(start)
		}

		slowest = max(slowest, measured[cost])
	}

	s.padding.Store(int64(min(paddingFactor*slowest, maxPadding)))
	return nil
}
