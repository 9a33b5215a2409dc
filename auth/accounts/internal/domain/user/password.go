package user

import (
	"time"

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

// changePassword replaces the password. It also completes the attempt in which the current password was verified, so
// that one attempt permits only one change.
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
			EndOtherSessions:  command.GetEndOtherSessions(),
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
	if d.checkToken(d.state.GetPasswordReset(), command.GetToken()) == nil {
		return nil, nil
	}

	if err := d.checkResetReplaceable(command.GetOrigin().GetDevice()); err != nil {
		return nil, err
	}

	return emit(&userv1.PasswordResetRequested{
		Token:       command.GetToken(),
		ExpiresAt:   d.expiryAfter(command.GetValidFor()),
		Origin:      proto.CloneOf(command.GetOrigin()),
		RequestedAt: d.timestamp,
	})
}

// checkResetReplaceable rejects a new reset token during the first half of the previous token's lifetime. Otherwise,
// anyone who knows an address could invalidate each link a minute after it was mailed. A request from a device that the
// user has logged in from only has to wait for MailInterval, because the first mail may have been lost.
func (d decision) checkResetReplaceable(device []byte) error {
	pending := d.state.GetPasswordReset()
	if err := d.checkMailInterval(pending); err != nil {
		return err
	}
	if pending == nil || deviceIndex(d.state, device) >= 0 {
		return nil
	}

	sent := pending.GetSentAt().AsTime()
	expires := pending.GetExpiresAt().AsTime()
	if halfway := sent.Add(expires.Sub(sent) / 2); d.now.Before(halfway) {
		return event.Reject(CodeMailSentRecently, "the last token that was mailed cannot be replaced before %s",
			halfway.UTC().Format(time.RFC3339))
	}

	return nil
}

// resetPassword replaces the password of a user who has read the mail. The second factor stays, and is still required.
func (d decision) resetPassword(command *userv1.ResetPassword) (decider.Events, error) {
	if err := d.checkActive(); err != nil {
		return nil, err
	}

	if err := d.checkToken(d.state.GetPasswordReset(), command.GetToken()); err != nil {
		return nil, err
	}

	return emit(&userv1.PasswordReset{
		Credential:        command.GetCredential(),
		CredentialVersion: d.state.GetCredentialVersion() + 1,
		Origin:            proto.CloneOf(command.GetOrigin()),
		ResetAt:           d.timestamp,
	})
}
