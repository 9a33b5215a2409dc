package user

import (
	"slices"

	"google.golang.org/protobuf/proto"

	typev1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/type/v1"
	userv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/user/v1"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
)

// beginTotpEnrolment stores a new seed, which is the secret that the authenticator app shares. The seed is not used for
// logins until activateTotp has confirmed it.
func (d decision) beginTotpEnrolment(command *userv1.BeginTotpEnrolment) (decider.Events, error) {
	if err := d.checkRecentAuthentication(command.GetAuthentication()); err != nil {
		return nil, err
	}
	if d.state.GetTotp().GetActive() {
		return nil, d.rejectTotpActive()
	}

	return emit(&userv1.TotpEnrolmentBegun{
		Seed:                command.GetSeed(),
		SecondFactorVersion: d.state.GetSecondFactorVersion() + 1,
		ExpiresAt:           d.fromNow(EnrolmentTimeout),
		Origin:              proto.CloneOf(command.GetOrigin()),
		BegunAt:             d.timestamp,
	})
}

// activateTotp turns the enrolled seed into the user's second factor, and stores the recovery codes.
func (d decision) activateTotp(command *userv1.ActivateTotp) (decider.Events, error) {
	if err := d.checkRecentAuthentication(command.GetAuthentication()); err != nil {
		return nil, err
	}

	switch enrolment := d.state.GetTotp(); {
	case enrolment == nil:
		return nil, event.Reject(CodeTotpNotEnrolled, "user %s has no second factor to activate", d.id)
	case enrolment.GetActive():
		return nil, d.rejectTotpActive()
	case command.GetSecondFactorVersion() != d.state.GetSecondFactorVersion():
		return nil, event.Reject(CodeCredentialChanged, "the current second factor is version %d, not %d",
			d.state.GetSecondFactorVersion(), command.GetSecondFactorVersion())
	case d.hasPassed(enrolment.GetExpiresAt()):
		return nil, event.Reject(CodeTotpEnrolmentExpired, "the enrolment took longer than %v; start a new one",
			EnrolmentTimeout)
	}

	if err := d.checkTotpStep(command.GetTotpStep()); err != nil {
		return nil, err
	}

	return emit(&userv1.TotpActivated{
		TotpStep:      command.GetTotpStep(),
		RecoveryCodes: command.GetRecoveryCodes(),
		Origin:        proto.CloneOf(command.GetOrigin()),
		ActivatedAt:   d.timestamp,
	})
}

// removeTotp removes the second factor. The user can request this, and so can an operator who helps a user who has lost
// the factor.
func (d decision) removeTotp(command *userv1.RemoveTotp) (decider.Events, error) {
	if command.GetAuthentication() == nil {
		return d.resetFactor(command)
	}

	if err := d.checkRecentAuthentication(command.GetAuthentication()); err != nil {
		return nil, err
	}

	switch {
	case !d.state.GetTotp().GetActive():
		return nil, d.rejectTotpNotActive()
	case d.state.GetMfaRequired():
		return nil, event.Reject(CodeMFARequired, "a role of user %s requires the second factor", d.id)
	}

	return emit(d.totpRemoved(command))
}

// reasonFactorReset is the reason of the lock that resetFactor sets and removes again.
const reasonFactorReset = "second_factor_reset"

// resetFactor removes the second factor for an operator. It also ends the user's sessions, because the person who has
// the lost factor may have a session. To end the sessions, it locks and unlocks the user in one step.
func (d decision) resetFactor(command *userv1.RemoveTotp) (decider.Events, error) {
	if err := d.checkExists(); err != nil {
		return nil, err
	}
	if !d.state.GetTotp().GetActive() {
		return nil, d.rejectTotpNotActive()
	}
	if d.state.GetStatus() == locked {
		return emit(d.totpRemoved(command))
	}

	return decider.Events{
		&userv1.UserLocked{Reason: reasonFactorReset, LockedAt: d.timestamp},
		d.totpRemoved(command),
		&userv1.UserUnlocked{UnlockedAt: d.timestamp},
	}, nil
}

// totpRemoved returns the event that removes the second factor.
func (d decision) totpRemoved(c *userv1.RemoveTotp) *userv1.TotpRemoved {
	return &userv1.TotpRemoved{
		SecondFactorVersion: d.state.GetSecondFactorVersion() + 1,
		Origin:              proto.CloneOf(c.GetOrigin()),
		RemovedAt:           d.timestamp,
	}
}

// replaceRecoveryCodes stores new recovery codes, which invalidates the old codes.
func (d decision) replaceRecoveryCodes(c *userv1.ReplaceRecoveryCodes) (decider.Events, error) {
	if err := d.checkRecentAuthentication(c.GetAuthentication()); err != nil {
		return nil, err
	}
	if !d.state.GetTotp().GetActive() {
		return nil, d.rejectTotpNotActive()
	}

	return emit(&userv1.RecoveryCodesReplaced{
		RecoveryCodes: c.GetRecoveryCodes(),
		Origin:        proto.CloneOf(c.GetOrigin()),
		ReplacedAt:    d.timestamp,
	})
}

// checkRecentAuthentication rejects changes of factors without a recent authentication that used all factors of the
// user. An authentication from before the last change of the password does not count.
func (d decision) checkRecentAuthentication(authentication *typev1.Authentication) error {
	if err := d.checkActive(); err != nil {
		return err
	}

	authenticatedAt := authentication.GetAuthenticatedAt().AsTime()
	usedMethod := func(method string) bool { return slices.Contains(authentication.GetMethods(), method) }
	passwordChangedAt := d.state.GetPasswordChangedAt()
	switch {
	case d.now.Sub(authenticatedAt) > MaxAuthenticationAge, authenticatedAt.Sub(d.now) > ClockSkew:
		return event.Reject(CodeReauthenticationRequired, "this requires an authentication within the last %v",
			MaxAuthenticationAge)
	case passwordChangedAt != nil && authenticatedAt.Before(passwordChangedAt.AsTime()):
		return event.Reject(CodeReauthenticationRequired, "the password was replaced after this authentication")
	case !usedMethod(password):
		return event.Reject(CodeReauthenticationRequired, "this requires an authentication with the password")
	}

	return d.checkAllFactors(authentication)
}

// checkAllFactors rejects an authentication that lacks the second factor, if the user has a second factor. A session
// that started before the second factor was set up therefore cannot change how the user logs in.
func (d decision) checkAllFactors(authentication *typev1.Authentication) error {
	usedSecondFactor := slices.Contains(authentication.GetMethods(), totp) ||
		slices.Contains(authentication.GetMethods(), recoveryCode)
	if d.state.GetTotp().GetActive() && !usedSecondFactor {
		return event.Reject(CodeReauthenticationRequired, "this also requires an authentication with the second factor")
	}

	return nil
}

// checkTotpStep rejects a time step that is not later than the last accepted step, or that is too far from the current
// time. If a step far in the future were accepted, all codes before that step would count as used, and the user could
// not log in.
func (d decision) checkTotpStep(step int64) error {
	current := d.now.Unix() / int64(TotpPeriod.Seconds())
	switch {
	case step <= d.state.GetTotp().GetLastStep():
		return event.Reject(CodeTotpCodeUsed, "a code of time step %d or a later one has already been used", step)
	case step < current-TotpTolerance, step > current+TotpTolerance:
		return event.Reject(CodeTotpCodeNotCurrent, "time step %d is too far from the current one, %d", step, current)
	}

	return nil
}

func (d decision) rejectTotpActive() error {
	return event.Reject(CodeTotpAlreadyActive, "user %s already has a second factor", d.id)
}

func (d decision) rejectTotpNotActive() error {
	return event.Reject(CodeTotpNotActive, "user %s has no second factor", d.id)
}
