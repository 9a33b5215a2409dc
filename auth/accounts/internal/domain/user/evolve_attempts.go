package user

import (
	"bytes"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	userv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/user/v1"
	"github.com/cqrsflow/cqrsflow/decider"
)

// attemptEventHandlers apply the events of attempts.
var attemptEventHandlers = []decider.Option{
	decider.Apply(func(s *userv1.UserState, e *userv1.AttemptBegun) {
		g := ensureGuard(s, e.GetFactor())
		open := &userv1.OpenAttempt{Attempt: e.GetAttempt(), Factor: e.GetFactor(), ExpiresAt: e.GetExpiresAt()}
		if e.GetKnownDevice() {
			open.KnownDevice = e.GetOrigin().GetDevice()
		}

		g.Open = append(g.Open, open)
		updateRetryAt(g)
	}),
	decider.Apply(func(s *userv1.UserState, e *userv1.AttemptFailed) {
		g := ensureGuard(s, e.GetFactor())
		failed := closeAttempt(g, e.GetAttempt())
		countFailure(s, g, failed, e.GetFailedAt().AsTime())
		updateRetryAt(g)
	}),
	decider.Apply(func(s *userv1.UserState, e *userv1.AttemptWithdrawn) {
		g := ensureGuard(s, e.GetFactor())
		closeAttempt(g, e.GetAttempt())
		updateRetryAt(g)
	}),
	decider.Apply(func(s *userv1.UserState, e *userv1.AttemptExpired) {
		// The attempt has counted as a failure since it began, so its expiry does not start another delay.
		g := ensureGuard(s, e.GetFactor())
		expired := closeAttempt(g, e.GetAttempt())
		countFailure(s, g, expired, begunAt(expired))
		updateRetryAt(g)
	}),
	decider.Apply(func(s *userv1.UserState, e *userv1.AttemptSucceeded) {
		g := ensureGuard(s, e.GetFactor())
		closeAttempt(g, e.GetAttempt())
		g.Failures = 0
		updateRetryAt(g)
		s.LastLoginAt = e.GetSucceededAt()
		if i := deviceIndex(s, e.GetOrigin().GetDevice()); i >= 0 {
			s.Devices[i].Failures = 0
		}

		if e.GetFactor() == totp && s.Totp != nil {
			s.Totp.LastStep = e.GetTotpStep()
		}

		if e.GetFactor() == recoveryCode {
			s.RecoveryCodes = slices.DeleteFunc(s.RecoveryCodes, func(code []byte) bool {
				return bytes.Equal(code, e.GetRecoveryCode())
			})
		}
	}),
}

// ensureGuard returns a factor's guard, which counts the factor's failed and open attempts. It adds the guard to the
// state if it is missing, so the caller can modify the result.
func ensureGuard(s *userv1.UserState, factor string) *userv1.Guard {
	if factor == password {
		s.Password = guardOrNew(s.Password)
		return s.Password
	}

	s.SecondFactor = guardOrNew(s.SecondFactor)
	return s.SecondFactor
}

func guardOrNew(g *userv1.Guard) *userv1.Guard {
	if g == nil {
		return &userv1.Guard{}
	}

	return g
}

// closeAttempt removes an attempt from the guard's open attempts, and returns it. It returns nil if the attempt is not
// open.
func closeAttempt(g *userv1.Guard, attempt string) *userv1.OpenAttempt {
	i := slices.IndexFunc(g.Open, func(o *userv1.OpenAttempt) bool { return o.GetAttempt() == attempt })
	if i < 0 {
		return nil
	}

	closed := g.Open[i]
	g.Open = slices.Delete(g.Open, i, i+1)
	return closed
}

// countFailure counts a failed attempt at its guard and, if it came from a known device, at that device.
func countFailure(s *userv1.UserState, g *userv1.Guard, failed *userv1.OpenAttempt, at time.Time) {
	g.Failures++
	if at.After(g.GetCountedAt().AsTime()) {
		g.CountedAt = timestamppb.New(at)
	}

	if i := deviceIndex(s, failed.GetKnownDevice()); i >= 0 {
		s.Devices[i].Failures++
	}
}

// updateRetryAt sets the time at which the next attempt may begin.
func updateRetryAt(g *userv1.Guard) {
	g.RetryAt = nil
	if wait := Attempts.Delay(failureCount(g)); wait > 0 {
		g.RetryAt = timestamppb.New(lastCountedAt(g).Add(wait))
	}
}

// clearFailures resets the failure count and the delay. Open attempts stay open, and may still fail.
func clearFailures(g *userv1.Guard) {
	if g != nil {
		g.Failures = 0
		g.CountedAt = nil
		g.RetryAt = nil
	}
}
