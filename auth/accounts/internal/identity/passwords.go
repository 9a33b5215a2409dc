package identity

import (
	"context"
	"errors"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/domain/user"
	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/mail"
	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/password"
	typev1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/type/v1"
	userv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/user/v1"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
)

// changePassword handles POST /v1/auth/password.
func (s *Service) changePassword(c *call) error {
	var in PasswordForm
	if err := c.readJSON(&in); err != nil {
		return err
	}
	if in.Current == "" || len(in.Current) > password.MaxBytes {
		return invalidRequest(event.FieldError{Field: "current", Message: "must have 1 to 4096 bytes"})
	}

	userID := c.caller.User
	if err := s.checkNewPassword(c.caller.user, secret.Of(in.New)); err != nil {
		return err
	}

	leave, err := s.cfg.Passwords.Enter(c.ctx, password.NewPassword, sourceID(s.origin(c)))
	if err != nil {
		return err
	}
	defer leave()
	attempt, err := s.beginAttempt(c, account{id: userID, exists: true}, factorPassword)
	if err != nil {
		return err
	}

	if err := s.verifyPassword(c.ctx, attempt, secret.Of(in.Current)); err != nil {
		return err
	}

	newHash, err := s.cfg.Passwords.Hash(c.ctx, secret.Of(in.New))
	if err != nil {
		attempt.withdraw()
		return err
	}

	_, err = s.cfg.Accounts.Users.Do(c.ctx, userID, &userv1.ChangePassword{
		Attempt:           attempt.id,
		CredentialVersion: attempt.state.GetCredentialVersion(),
		Credential:        newHash,
		Authentication:    c.caller.authentication(),
		Origin:            attempt.origin,
	})
	switch {
	case rejectionCode(err) == codeCredentialChanged: // The password has changed since the attempt began.
		attempt.fail(c.ctx, attempt.state.GetCredentialVersion())
		return invalidCredentials()
	case err != nil:
		attempt.withdraw()
		return err
	}

	attempt.report(succeeded)
	attempt.clearAtSources()
	s.logCredentialChange(c, "password_changed")
	return c.writeNoContent()
}

// checkNewPassword checks a new password of a user.
func (s *Service) checkNewPassword(u *userv1.UserState, plain secret.Text) error {
	// A shorter password is allowed only if a role requires a second factor and that factor is set up. Until then, the
	// password is the only factor.
	policy := password.Policy{
		SecondFactor: u.GetMfaRequired() && u.GetTotp().GetActive() && !s.cfg.WithoutSecondFactor,
		Context:      []string{u.GetEmail(), u.GetName(), s.cfg.Product},
	}
	var rejection *password.Rejection
	if err := policy.Check(plain); errors.As(err, &rejection) {
		return passwordRejected("new", rejection)
	}

	return nil
}

// requestReset handles POST /v1/auth/password/reset. Only the owner of the address learns whether an account exists.
// The additional work for an existing account happens after the response.
func (s *Service) requestReset(c *call) error {
	email, err := c.readEmail()
	if err != nil {
		return err
	}

	acct, err := s.findAccount(c.ctx, email)
	if err != nil {
		return err
	}

	origin := s.origin(c)
	s.sendMailLater("mail a password reset", func(ctx context.Context) (mail.Message, error) {
		return s.prepareResetMail(ctx, acct, origin)
	})
	return c.writeAccepted()
}

// prepareResetMail records a reset token for an account, and returns the mail that contains the token. The mail is
// empty if the account does not exist, or may not receive a reset mail now.
func (s *Service) prepareResetMail(
	ctx context.Context,
	acct account,
	origin *typev1.Origin,
) (mail.Message, error) {
	if !acct.exists {
		return mail.Message{}, nil
	}

	// After a timeout, the token may have been recorded, and then another token is rejected for a while. Retries
	// therefore send the same token.
	token := newMailToken(acct.id)
	request := &userv1.RequestPasswordReset{
		Token:    token.hash(),
		ValidFor: durationpb.New(mail.ResetLifetime),
		Origin:   origin,
	}

	// The token belongs to the user's current address, which may have changed since the request.
	var to mail.Recipient
	recordToken := retryWhileUnavailable(func(ctx context.Context) error {
		row, err := s.cfg.Accounts.Users.Do(ctx, acct.id, request)
		to = recipientOf(row.State)
		return err
	})
	err := recordToken(ctx)
	switch {
	case rejectionCode(err) != "":
		// The user is locked, or has just requested a reset. The caller must not learn that.
		return mail.Message{}, nil
	case err != nil:
		return mail.Message{}, err
	}

	return s.cfg.Templates.WithLink(mail.ResetPassword, to, token.link(s.cfg.PublicURL+"/account/reset"))
}

// confirmReset handles POST /v1/auth/password/reset/confirm. It ends all sessions and starts none, so a second factor
// is still required.
func (s *Service) confirmReset(c *call) error {
	var in NewPasswordForm
	if err := c.readJSON(&in); err != nil {
		return err
	}

	token, ok := parseMailToken(in.Token)
	if !ok {
		return publicRejections["token_invalid"]
	}

	row, err := s.cfg.Accounts.Users.Get(c.ctx, token.user)
	if err != nil {
		return err
	}

	// Check the token first, because the password check rejects passwords that contain the user's name or address.
	// Without a valid token, an attacker could use that check to guess them.
	switch pending := user.PendingReset(row.State, token.hash()); {
	case pending == nil, row.State.GetStatus() != userv1.UserStatus_USER_STATUS_ACTIVE:
		return publicRejections["token_invalid"]
	case !s.cfg.Now().Before(pending.GetExpiresAt().AsTime()):
		return publicRejections["token_expired"]
	}

	if err := s.checkNewPassword(row.State, secret.Of(in.New)); err != nil {
		return err
	}

	origin := s.origin(c)
	newHash, err := s.hashPassword(c.ctx, origin, secret.Of(in.New))
	if err != nil {
		return err
	}

	_, err = s.cfg.Accounts.Users.Do(c.ctx, token.user, &userv1.ResetPassword{
		Token:      token.hash(),
		Credential: newHash,
		Origin:     origin,
	})
	switch code := rejectionCode(err); {
	case code != "" && code != "token_expired":
		return publicRejections["token_invalid"]
	case err != nil:
		return err
	}

	// The reset has removed all known devices, and some of them may now repeat the old password. Their failures would
	// keep the owner from logging in, so this device becomes known before the response.
	remember := &userv1.RememberDevice{Device: ensureDeviceCookie(c, origin), Label: origin.GetDeviceLabel()}
	if _, err := s.cfg.Accounts.Users.Do(c.ctx, token.user, remember); err != nil {
		s.cfg.Logger.Warn("the device of a password reset was not remembered", "error", err)
	}

	s.cfg.Logger.Info("credentials changed", "what", "password_reset", "user", token.user)
	return c.writeNoContent()
}
