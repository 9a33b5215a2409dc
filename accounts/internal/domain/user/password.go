package user

import (
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	userv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/accounts/user/v1"
)

// rehashPassword keeps the version, because the password stays the same: attempts that were verified against its old
// encoding remain valid.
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

// changePassword also completes the attempt, so that one attempt permits only one change.
func (d decision) changePassword(c *userv1.ChangePassword) (decider.Events, error) {
	if err := d.checkActive(); err != nil {
		return nil, err
	}

	if err := d.checkAllFactors(c.GetAuthentication()); err != nil {
		return nil, err
	}

	if err := d.checkResultCurrent(c.GetAttempt(), password, c.GetCredentialVersion()); err != nil {
		return nil, err
	}

	return decider.Events{
		&userv1.AttemptSucceeded{
			Attempt:     c.GetAttempt(),
			Factor:      password,
			Origin:      proto.CloneOf(c.GetOrigin()),
			SucceededAt: d.timestamp,
		},
		&userv1.PasswordChanged{
			Credential:        c.GetCredential(),
			CredentialVersion: d.state.GetCredentialVersion() + 1,
			EndOtherSessions:  c.GetEndOtherSessions(),
			Origin:            proto.CloneOf(c.GetOrigin()),
			ChangedAt:         d.timestamp,
		},
	}, nil
}

// requestPasswordReset accepts the pending token again, because a caller that retries after a timeout must learn
// whether to mail the token.
func (d decision) requestPasswordReset(c *userv1.RequestPasswordReset) (decider.Events, error) {
	if err := d.checkActive(); err != nil {
		return nil, err
	}
	if d.checkToken(d.state.GetPasswordReset(), c.GetToken()) == nil {
		return nil, nil
	}

	if err := d.checkResetReplaceable(c.GetOrigin().GetDevice()); err != nil {
		return nil, err
	}

	return emit(&userv1.PasswordResetRequested{
		Token:       c.GetToken(),
		ExpiresAt:   d.expiryAfter(c.GetValidFor()),
		Origin:      proto.CloneOf(c.GetOrigin()),
		RequestedAt: d.timestamp,
	})
}

// checkResetReplaceable protects the pending token for half of its lifetime. Otherwise, anyone who knows an address
// could invalidate each link a minute after it was mailed. From a device that the user has logged in from, a minute is
// enough: the mail may have been lost.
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
func (d decision) resetPassword(c *userv1.ResetPassword) (decider.Events, error) {
	if err := d.checkActive(); err != nil {
		return nil, err
	}

	if err := d.checkToken(d.state.GetPasswordReset(), c.GetToken()); err != nil {
		return nil, err
	}

	return emit(&userv1.PasswordReset{
		Credential:        c.GetCredential(),
		CredentialVersion: d.state.GetCredentialVersion() + 1,
		Origin:            proto.CloneOf(c.GetOrigin()),
		ResetAt:           d.timestamp,
	})
}
