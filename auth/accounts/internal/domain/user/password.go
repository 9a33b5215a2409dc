package user

import (
	"crypto/subtle"

	"google.golang.org/protobuf/proto"

	userv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/user/v1"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
)

// rehashPassword stores a new hash of the same password. It keeps the credential version, so attempts that were
// verified against the old hash remain valid.
func (d decision) rehashPassword(c *userv1.RehashPassword) (decider.Events, error) {
	if err := d.checkActive(); err != nil {
		return nil, err
	}

	if c.GetCredentialVersion() != d.state.GetCredentialVersion() {
		return nil, event.Reject(CodeCredentialChanged, "the current password is version %d, not %d",
			d.state.GetCredentialVersion(), c.GetCredentialVersion())
	}

	return emit(&userv1.PasswordRehashed{Credential: c.GetCredential(), RehashedAt: d.timestamp})
}

// changePassword replaces the password, and ends the other sessions. It also completes the attempt in which the current
// password was verified, so that one attempt permits only one change.
func (d decision) changePassword(command *userv1.ChangePassword) (decider.Events, error) {
	if err := d.checkActive(); err != nil {
		return nil, err
	}

	if err := d.checkAllFactors(command.GetAuthentication()); err != nil {
		return nil, err
	}

	if err := d.checkResultCurrent(command.GetAttempt(), password, command.GetCredentialVersion()); err != nil {
		return nil, err
	}

	return decider.Events{
		&userv1.AttemptSucceeded{
			Attempt:     command.GetAttempt(),
			Factor:      password,
			Origin:      proto.CloneOf(command.GetOrigin()),
			SucceededAt: d.timestamp,
		},
		&userv1.PasswordChanged{
			Credential:        command.GetCredential(),
			CredentialVersion: d.state.GetCredentialVersion() + 1,
			Origin:            proto.CloneOf(command.GetOrigin()),
			ChangedAt:         d.timestamp,
		},
	}, nil
}

// requestPasswordReset records the token that will be mailed to the user. If the same token is already recorded, the
// command is accepted and changes nothing. A caller that retries after a timeout therefore still mails the token.
func (d decision) requestPasswordReset(command *userv1.RequestPasswordReset) (decider.Events, error) {
	if err := d.checkActive(); err != nil {
		return nil, err
	}
	if d.checkToken(PendingReset(d.state, command.GetToken()), command.GetToken()) == nil {
		return nil, nil
	}

	if err := d.checkResetLimit(command.GetOrigin().GetDevice()); err != nil {
		return nil, err
	}

	return emit(&userv1.PasswordResetRequested{
		Token:       command.GetToken(),
		ExpiresAt:   d.expiryAfter(command.GetValidFor()),
		Origin:      proto.CloneOf(command.GetOrigin()),
		RequestedAt: d.timestamp,
	})
}

// checkResetLimit limits the reset mails that anyone who knows the address can cause. Such requests cannot lock the
// owner out, because each of them mails a token and leaves the earlier tokens valid. A request from a device that the
// user has logged in from only has to wait for MailInterval.
func (d decision) checkResetLimit(device []byte) error {
	recent := 0
	for _, pending := range d.state.GetPasswordResets() {
		if err := d.checkMailInterval(pending); err != nil {
			return err
		}
		if d.now.Sub(pending.GetSentAt().AsTime()) < MailPeriod {
			recent++
		}
	}

	if recent >= MaxMailsPerPeriod && deviceIndex(d.state, device) < 0 {
		return event.Reject(CodeMailSentRecently, "%d tokens were mailed in the last %s", recent, MailPeriod)
	}

	return nil
}

// PendingReset returns the user's password reset token with the given hash, even if it has expired, or nil. It compares
// in constant time.
func PendingReset(state *userv1.UserState, tokenHash []byte) *userv1.PendingToken {
	for _, pending := range state.GetPasswordResets() {
		if subtle.ConstantTimeCompare(pending.GetToken(), tokenHash) == 1 {
			return pending
		}
	}

	return nil
}

// resetPassword replaces the password of a user who has read the mail. The second factor stays, and is still required.
func (d decision) resetPassword(command *userv1.ResetPassword) (decider.Events, error) {
	if err := d.checkActive(); err != nil {
		return nil, err
	}

	if err := d.checkToken(PendingReset(d.state, command.GetToken()), command.GetToken()); err != nil {
		return nil, err
	}

	return emit(&userv1.PasswordReset{
		Credential:        command.GetCredential(),
		CredentialVersion: d.state.GetCredentialVersion() + 1,
		Origin:            proto.CloneOf(command.GetOrigin()),
		ResetAt:           d.timestamp,
	})
}
