package user

import (
	"bytes"
	"slices"

	"google.golang.org/protobuf/types/known/timestamppb"

	userv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/user/v1"
	"github.com/cqrsflow/cqrsflow/decider"
)

// attemptEventHandlers apply the events of attempts.
var attemptEventHandlers = []decider.Option{
	decider.Apply(func(s *userv1.UserState, e *userv1.AttemptBegun) {
		g := ensureGuard(s, e.GetFactor())
		g.Open = append(g.Open, &userv1.OpenAttempt{
			Attempt:   e.GetAttempt(),
			Factor:    e.GetFactor(),
			ExpiresAt: e.GetExpiresAt(),
		})
		g.CountedAt = e.GetBegunAt()
		updateRetryAt(g)
	}),
	decider.Apply(func(s *userv1.UserState, e *userv1.AttemptFailed) {
		g := ensureGuard(s, e.GetFactor())
		closeAttempt(g, e.GetAttempt())
		g.Failures++
		g.CountedAt = e.GetFailedAt()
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
		closeAttempt(g, e.GetAttempt())
		g.Failures++
		updateRetryAt(g)
	}),
	decider.Apply(func(s *userv1.UserState, e *userv1.AttemptSucceeded) {
		g := ensureGuard(s, e.GetFactor())
		closeAttempt(g, e.GetAttempt())
		g.Failures = 0
		updateRetryAt(g)
		s.LastLoginAt = e.GetSucceededAt()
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

// closeAttempt removes an attempt from the guard's open attempts.
func closeAttempt(g *userv1.Guard, attempt string) {
	g.Open = slices.DeleteFunc(g.Open, func(o *userv1.OpenAttempt) bool { return o.GetAttempt() == attempt })
}

// updateRetryAt sets the time at which the next attempt may begin.
func updateRetryAt(g *userv1.Guard) {
	g.RetryAt = nil
	if wait := Attempts.Delay(failureCount(g)); wait > 0 && g.CountedAt != nil {
		g.RetryAt = timestamppb.New(g.CountedAt.AsTime().Add(wait))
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
