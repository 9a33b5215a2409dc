package user

import (
	"bytes"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/domain/throttle"
	userv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/user/v1"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
)

// The authentication factors. A recovery code can be used instead of a TOTP code, and failures of both share one
// counter.
const (
	password     = "password"
	totp         = "totp"
	recoveryCode = "recovery_code"
)

// beginAttempt opens an authentication attempt, unless the user is locked or has failed too often. It also records
// which open attempts have expired.
func (d decision) beginAttempt(command *userv1.BeginAttempt) (decider.Events, error) {
	if d.state.GetStatus() == locked {
		return nil, throttle.Reject(Attempts.MaxDelay)
	}

	// A password attempt may begin even if the user does not exist, so that unknown accounts behave like known
	// accounts.
	if command.GetFactor() != password {
		if err := d.checkExists(); err != nil {
			return nil, err
		}
		if !d.state.GetTotp().GetActive() {
			return nil, d.rejectTotpNotActive()
		}
	}

	guard := guardOf(d.state, command.GetFactor())
	hasSameID := func(o *userv1.OpenAttempt) bool { return o.GetAttempt() == command.GetAttempt() }
	if slices.ContainsFunc(guard.GetOpen(), hasSameID) {
		return nil, event.Reject(CodeAttemptExists, "attempt %s is already open", command.GetAttempt())
	}

	fromKnownDevice := IsKnownDevice(d.state, command.GetOrigin().GetDevice())
	exempt := fromKnownDevice && command.GetFactor() == password
	if err := Attempts.Check(failureCount(guard), lastCountedAt(guard), d.now, exempt); err != nil {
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
		Attempt:     command.GetAttempt(),
		Factor:      command.GetFactor(),
		KnownDevice: fromKnownDevice,
		Origin:      proto.CloneOf(command.GetOrigin()),
		BegunAt:     d.timestamp,
		ExpiresAt:   d.fromNow(throttle.AttemptTimeout),
	}), nil
}

// completeAttempt records the result of an open attempt: succeeded, failed or withdrawn.
func (d decision) completeAttempt(command *userv1.CompleteAttempt) (decider.Events, error) {
	if command.GetResult() == "withdrawn" {
		return d.withdraw(command)
	}

	succeeded := command.GetResult() == "succeeded"
	isUnknownAccount := d.state.GetStatus() == absent && command.GetFactor() == password
	if !isUnknownAccount {
		if err := d.checkActive(); err != nil {
			return nil, err
		}
	}

	if err := d.checkResultCurrent(command.GetAttempt(), command.GetFactor(),
		command.GetCredentialVersion()); err != nil {
		return nil, err
	}

	if !succeeded {
		return emit(&userv1.AttemptFailed{
			Attempt:  command.GetAttempt(),
			Factor:   command.GetFactor(),
			Origin:   proto.CloneOf(command.GetOrigin()),
			FailedAt: d.timestamp,
		})
	}

	// An attempt at an unknown account can fail, but it cannot succeed.
	if err := d.checkActive(); err != nil {
		return nil, err
	}

	if err := d.checkSecondFactorProof(command); err != nil {
		return nil, err
	}

	return emit(&userv1.AttemptSucceeded{
		Attempt:      command.GetAttempt(),
		Factor:       command.GetFactor(),
		TotpStep:     command.GetTotpStep(),
		RecoveryCode: command.GetRecoveryCode(),
		Origin:       proto.CloneOf(command.GetOrigin()),
		SucceededAt:  d.timestamp,
	})
}

// checkSecondFactorProof rejects a TOTP time step that is used or not current, and a recovery code that is used or
// unknown. For a password, it checks nothing.
func (d decision) checkSecondFactorProof(command *userv1.CompleteAttempt) error {
	switch command.GetFactor() {
	case totp:
		return d.checkTotpStep(command.GetTotpStep())
	case recoveryCode:
		isPresented := func(code []byte) bool { return bytes.Equal(code, command.GetRecoveryCode()) }
		if !slices.ContainsFunc(d.state.GetRecoveryCodes(), isPresented) {
			return event.Reject(CodeRecoveryCodeInvalid, "user %s has no such recovery code, or it was used", d.id)
		}
	}

	return nil
}

// checkResultCurrent rejects a result that arrives too late: the secret was verified against a credential that has
// since been replaced, or the attempt is no longer open.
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

// withdraw ends an attempt in which nothing could be verified. The attempt does not count as a failure. This also works
// if the user is locked or does not exist.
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

// IsKnownDevice reports whether the user has logged in from the device before, and fewer than MaxDeviceFailures
// attempts from the device have failed since. Open attempts count as failed. The device is the hash of its token.
func IsKnownDevice(s *userv1.UserState, device []byte) bool {
	i := deviceIndex(s, device)
	if i < 0 {
		return false
	}

	failures := s.GetDevices()[i].GetFailures()
	for _, open := range openAttempts(s) {
		if bytes.Equal(open.GetKnownDevice(), device) {
			failures++
		}
	}

	return failures < MaxDeviceFailures
}

// IsFromKnownDevice reports whether an attempt is open, and its device was known when it began.
func IsFromKnownDevice(s *userv1.UserState, attempt string) bool {
	return slices.ContainsFunc(openAttempts(s), func(o *userv1.OpenAttempt) bool {
		return o.GetAttempt() == attempt && len(o.GetKnownDevice()) > 0
	})
}

// openAttempts returns the open attempts of all factors.
func openAttempts(s *userv1.UserState) []*userv1.OpenAttempt {
	return slices.Concat(s.GetPassword().GetOpen(), s.GetSecondFactor().GetOpen())
}

// guardOf returns the factor's guard, which counts its failed and open attempts. It returns nil if there were no
// attempts.
func guardOf(s *userv1.UserState, factor string) *userv1.Guard {
	if factor == password {
		return s.GetPassword()
	}

	return s.GetSecondFactor()
}

// failureCount returns the number of attempts that count as failed. An open attempt counts as failed until it succeeds.
func failureCount(g *userv1.Guard) int { return int(g.GetFailures()) + len(g.GetOpen()) }

// lastCountedAt returns the time from which the guard's delay runs: the last failure, or the beginning of an open
// attempt if that is later. A withdrawn attempt therefore does not restart the delay.
func lastCountedAt(g *userv1.Guard) time.Time {
	var last time.Time
	if g.GetCountedAt() != nil {
		last = g.GetCountedAt().AsTime()
	}

	for _, open := range g.GetOpen() {
		if begunAt(open).After(last) {
			last = begunAt(open)
		}
	}

	return last
}

func begunAt(o *userv1.OpenAttempt) time.Time {
	return o.GetExpiresAt().AsTime().Add(-throttle.AttemptTimeout)
}

// deviceIndex returns the index of a device among the user's remembered devices, or -1.
func deviceIndex(s *userv1.UserState, device []byte) int {
	return slices.IndexFunc(s.GetDevices(), func(known *userv1.Device) bool {
		return bytes.Equal(known.GetDevice(), device)
	})
}
