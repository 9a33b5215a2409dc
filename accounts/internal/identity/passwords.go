package identity

import (
	"context"
	"errors"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/cqrsflow/cqrsflow/accounts/internal/mail"
	"github.com/cqrsflow/cqrsflow/accounts/internal/password"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/security/secret"
	typev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/accounts/type/v1"
	userv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/accounts/user/v1"
)

// resetTokenLifetime is how long the token of a password reset is valid.
const resetTokenLifetime = 30 * time.Minute

// changePassword handles POST /v1/auth/password.
func (s *Service) changePassword(c *call) error {
	var in PasswordForm
	if err := c.readJSON(&in); err != nil {
		return err
	}
	if in.Current == "" || len(in.Current) > password.MaxBytes {
		return invalidRequest(event.FieldError{Field: "current", Message: "must have 1 to 4096 bytes"})
	}

	user := c.caller.User
	if err := s.checkNewPassword(c.caller.user, secret.Of(in.New)); err != nil {
		return err
	}

	leave, err := s.cfg.Passwords.Enter(c.ctx, password.NewPassword, sourceID(s.origin(c)))
	if err != nil {
		return err
	}
	defer leave()
	a, err := s.beginAttempt(c, account{id: user, exists: true}, factorPassword)
	if err != nil {
		return err
	}

	if err := s.verifyPassword(c.ctx, a, secret.Of(in.Current)); err != nil {
		return err
	}

	phc, err := s.cfg.Passwords.Hash(c.ctx, secret.Of(in.New))
	if err != nil {
		a.withdraw()
		return err
	}

	_, err = s.cfg.Accounts.Users.Do(c.ctx, user, &userv1.ChangePassword{
		Attempt:           a.id,
		CredentialVersion: a.state.GetCredentialVersion(),
		Credential:        phc,
		EndOtherSessions:  in.EndOtherSessions,
		Authentication:    c.caller.authentication(),
		Origin:            a.origin,
	})
	switch {
	case rejectionCode(err) == codeCredentialChanged: // since the attempt began
		a.fail(c.ctx, a.state.GetCredentialVersion())
		return invalidCredentials()
	case err != nil:
		a.withdraw()
		return err
	}

	a.log(succeeded)
	s.cfg.OnAttempt(a.factor, succeeded)
	s.runLater("complete an attempt at its source", func(ctx context.Context) error {
		return a.endAtSource(ctx, succeeded)
	})
	s.logCredentialChange(c, "password_changed")
	s.notifyOwner(c.caller.user, mail.PasswordChanged)
	return c.writeNoContent()
}

// checkNewPassword checks a new password of a user.
func (s *Service) checkNewPassword(u *userv1.UserState, plain secret.Text) error {
	// A role that requires a second factor is not enough. Until one is set up, the password is the only factor.
	p := password.Policy{
		SecondFactor: u.GetMfaRequired() && u.GetTotp().GetActive() && !s.cfg.WithoutSecondFactor,
		Context:      []string{u.GetEmail(), u.GetName(), s.cfg.Product},
	}
	var refused *password.Rejection
	if err := p.Check(plain); errors.As(err, &refused) {
		return passwordRejected("new", refused)
	}

	return nil
}

// requestReset handles POST /v1/auth/password/reset. Only the owner learns whether there is an account. What an
// existing account needs in addition happens after the answer.
func (s *Service) requestReset(c *call) error {
	var in EmailForm
	if err := c.readJSON(&in); err != nil {
		return err
	}

	email, err := parseEmailField(in.Email)
	if err != nil {
		return err
	}

	who, err := s.findAccount(c.ctx, email)
	if err != nil {
		return err
	}

	origin := s.origin(c)
	s.sendMailLater("mail a password reset", func(ctx context.Context) (mail.Message, error) {
		return s.prepareResetMail(ctx, who, origin)
	})
	return c.writeAccepted()
}

// prepareResetMail records a token for an account, and returns the mail that contains it. The mail is empty if there is
// no account, or none that may get one now.
func (s *Service) prepareResetMail(
	ctx context.Context,
	who account,
	origin *typev1.Origin,
) (m mail.Message, err error) {
	if !who.exists {
		return m, nil
	}

	// If there is no answer in time, the token may have been recorded, and no other can replace it for a while. So the
	// same one is sent again.
	t := newMailToken(who.id)
	request := &userv1.RequestPasswordReset{
		Token:    t.hash(),
		ValidFor: durationpb.New(resetTokenLifetime),
		Origin:   origin,
	}
	var email string // the one that the token belongs to; the user may have changed it since the request
	err = retryWhileUnavailable(func(ctx context.Context) error {
		row, err := s.cfg.Accounts.Users.Do(ctx, who.id, request)
		email = row.State.GetEmail()
		return err
	})(ctx)
	switch {
	case rejectionCode(err) != "": // locked, or requested a moment ago; the caller must not learn it
		return m, nil
	case err != nil:
		return m, err
	}

	return s.mails.Reset(email, t.link(s.cfg.PublicURL+"/account/reset"), resetTokenLifetime)
}

// confirmReset handles POST /v1/auth/password/reset/confirm. It ends all sessions and starts none, so a second factor
// is still required.
func (s *Service) confirmReset(c *call) error {
	var in NewPasswordForm
	if err := c.readJSON(&in); err != nil {
		return err
	}

	t, ok := parseMailToken(in.Token)
	if !ok {
		return publicRejections["token_invalid"]
	}

	row, err := s.cfg.Accounts.Users.Get(c.ctx, t.user)
	if err != nil {
		return err
	}

	// This comes first, because a refusal of the password reveals parts of the user's name and address.
	switch pending := row.State.GetPasswordReset(); {
	case !t.matches(pending.GetToken()) || row.State.GetStatus() != userv1.UserStatus_USER_STATUS_ACTIVE:
		return publicRejections["token_invalid"]
	case !s.cfg.Now().Before(pending.GetExpiresAt().AsTime()):
		return publicRejections["token_expired"]
	}

	if err := s.checkNewPassword(row.State, secret.Of(in.New)); err != nil {
		return err
	}

	origin := s.origin(c)
	phc, err := s.hashPassword(c.ctx, origin, secret.Of(in.New))
	if err != nil {
		return err
	}

	_, err = s.cfg.Accounts.Users.Do(c.ctx, t.user, &userv1.ResetPassword{
		Token:      t.hash(),
		Credential: phc,
		Origin:     origin,
	})
	switch code := rejectionCode(err); {
	case code != "" && code != "token_expired":
		return publicRejections["token_invalid"]
	case err != nil:
		return err
	}

	s.cfg.Logger.Info("credentials changed", "what", "password_reset", "user", t.user)
	s.notifyOwner(row.State, mail.PasswordReset)
	return c.writeNoContent()
}
