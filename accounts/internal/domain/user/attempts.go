package user

import (
	"bytes"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/accounts/internal/domain/throttle"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	userv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/accounts/user/v1"
)

// The factors. A recovery code replaces a TOTP code, and is counted with it.
const (
	password     = "password"
	totp         = "totp"
	recoveryCode = "recovery_code"
)

func (d decision) beginAttempt(c *userv1.BeginAttempt) (decider.Events, error) {
	if d.state.GetStatus() == locked {
		return nil, throttle.Reject(Attempts.MaxDelay)
	}

	// A password attempt may begin even if the user does not exist, so that unknown accounts behave like known
	// accounts.
	if c.GetFactor() != password {
		if err := d.checkExists(); err != nil {
			return nil, err
		}
		if !d.state.GetTotp().GetActive() {
			return nil, d.rejectTotpNotActive()
		}
	}

	guard := guardOf(d.state, c.GetFactor())
	hasSameID := func(o *userv1.OpenAttempt) bool { return o.GetAttempt() == c.GetAttempt() }
	if slices.ContainsFunc(guard.GetOpen(), hasSameID) {
		return nil, event.Reject(CodeAttemptExists, "attempt %s is already open", c.GetAttempt())
	}

	fromKnownDevice := c.GetFactor() == password && d.isKnownDevice(c.GetOrigin().GetDevice())
	var lastCountedAt time.Time
	if guard.GetCountedAt() != nil {
		lastCountedAt = guard.GetCountedAt().AsTime()
	}

	if err := Attempts.Check(failureCount(guard), lastCountedAt, d.now, fromKnownDevice); err != nil {
		return nil, err
	}

	var events decider.Events
	for _, o := range guard.GetOpen() {
		if d.hasPassed(o.GetExpiresAt()) {
			events = append(events, &userv1.AttemptExpired{
				Attempt:   o.GetAttempt(),
				Factor:    o.GetFactor(),
				NoticedAt: d.timestamp,
			})
		}
	}

	return append(events, &userv1.AttemptBegun{
		Attempt:     c.GetAttempt(),
		Factor:      c.GetFactor(),
		KnownDevice: fromKnownDevice,
		Origin:      proto.CloneOf(c.GetOrigin()),
		BegunAt:     d.timestamp,
		ExpiresAt:   d.fromNow(throttle.AttemptTimeout),
	}), nil
}

func (d decision) completeAttempt(c *userv1.CompleteAttempt) (decider.Events, error) {
	if c.GetResult() == "withdrawn" {
		return d.withdraw(c)
	}

	succeeded := c.GetResult() == "succeeded"
	isUnknownAccount := d.state.GetStatus() == absent && c.GetFactor() == password
	if !isUnknownAccount {
		if err := d.checkActive(); err != nil {
			return nil, err
		}
	}

	if err := d.checkResultCurrent(c.GetAttempt(), c.GetFactor(), c.GetCredentialVersion()); err != nil {
		return nil, err
	}

	if !succeeded {
		return emit(&userv1.AttemptFailed{
			Attempt:  c.GetAttempt(),
			Factor:   c.GetFactor(),
			Origin:   proto.CloneOf(c.GetOrigin()),
			FailedAt: d.timestamp,
		})
	}

	// An attempt at an unknown account can fail, but it cannot succeed.
	if err := d.checkActive(); err != nil {
		return nil, err
	}

	if err := d.checkSecondFactorProof(c); err != nil {
		return nil, err
	}

	return emit(&userv1.AttemptSucceeded{
		Attempt:      c.GetAttempt(),
		Factor:       c.GetFactor(),
		TotpStep:     c.GetTotpStep(),
		RecoveryCode: c.GetRecoveryCode(),
		Origin:       proto.CloneOf(c.GetOrigin()),
		SucceededAt:  d.timestamp,
	})
}

// checkSecondFactorProof rejects a TOTP step or a recovery code that cannot be used. A password needs no proof.
func (d decision) checkSecondFactorProof(c *userv1.CompleteAttempt) error {
	switch c.GetFactor() {
	case totp:
		return d.checkTotpStep(c.GetTotpStep())
	case recoveryCode:
		isPresented := func(code []byte) bool { return bytes.Equal(code, c.GetRecoveryCode()) }
		if !slices.ContainsFunc(d.state.GetRecoveryCodes(), isPresented) {
			return event.Reject(CodeRecoveryCodeInvalid, "user %s has no such recovery code, or it was used", d.id)
		}
	}

	return nil
}

// checkResultCurrent rejects a result that arrives too late: the secret was verified against an older version, or the
// attempt is no longer open.
func (d decision) checkResultCurrent(attempt, factor string, version int64) error {
	current := d.state.GetCredentialVersion()
	if factor != password {
		current = d.state.GetSecondFactorVersion()
	}

	if version != current {
		return event.Reject(CodeCredentialChanged,
			"attempt %s was verified against version %d; the current one is %d", attempt, version, current)
	}

	return d.checkAttemptOpen(attempt, factor)
}

// withdraw ends an attempt in which nothing could be verified. The attempt does not count as a failure. This works in
// every status.
func (d decision) withdraw(c *userv1.CompleteAttempt) (decider.Events, error) {
	if err := d.checkAttemptOpen(c.GetAttempt(), c.GetFactor()); err != nil {
		return nil, err
	}

	return emit(&userv1.AttemptWithdrawn{Attempt: c.GetAttempt(), Factor: c.GetFactor(), WithdrawnAt: d.timestamp})
}

// checkAttemptOpen rejects an attempt that has not begun, has ended, or has taken too long.
func (d decision) checkAttemptOpen(attempt, factor string) error {
	open := guardOf(d.state, factor).GetOpen()
	i := slices.IndexFunc(open, func(o *userv1.OpenAttempt) bool {
		return o.GetAttempt() == attempt && o.GetFactor() == factor
	})
	switch {
	case i < 0:
		return event.Reject(CodeAttemptNotFound, "no attempt %s with %s is open", attempt, factor)
	case d.hasPassed(open[i].GetExpiresAt()):
		return event.Reject(CodeAttemptExpired, "attempt %s took longer than %v", attempt, throttle.AttemptTimeout)
	}

	return nil
}

func (d decision) isKnownDevice(device []byte) bool {
	return len(device) > 0 && deviceIndex(d.state, device) >= 0
}

// guardOf returns the counter for attempts with a factor, or nil if there were none.
func guardOf(s *userv1.UserState, factor string) *userv1.Guard {
	if factor == password {
		return s.GetPassword()
	}

	return s.GetSecondFactor()
}

// failureCount returns the number of attempts that count as failed. An open attempt counts as failed until it succeeds.
func failureCount(g *userv1.Guard) int { return int(g.GetFailures()) + len(g.GetOpen()) }

func deviceIndex(s *userv1.UserState, device []byte) int {
	return slices.IndexFunc(s.GetDevices(), func(known *userv1.Device) bool {
		return bytes.Equal(known.GetDevice(), device)
	})
}
