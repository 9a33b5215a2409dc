package identity

import (
	"context"
	"encoding/base64"
	"net/http"

	"github.com/cqrsflow/cqrsflow/accounts/internal/password"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/security/secret"
	typev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/accounts/type/v1"
	userv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/accounts/user/v1"
)

// login handles POST /v1/auth/login.
func (s *Service) login(c *call) error {
	var in LoginForm
	if err := c.readJSON(&in); err != nil {
		return err
	}

	email, err := parseEmailField(in.Email)
	if err != nil {
		return err
	}
	if in.Password == "" || len(in.Password) > password.MaxBytes {
		return invalidRequest(event.FieldError{Field: "password", Message: "must have 1 to 4096 bytes"})
	}

	a, err := s.attemptPassword(c, email, secret.Of(in.Password))
	if err != nil {
		return err
	}

	return s.continueLogin(c, a, secret.Of(in.Password))
}

// attemptPassword begins an attempt at the account with the e-mail address, and verifies the password.
func (s *Service) attemptPassword(c *call, email string, plain secret.Text) (*attempt, error) {
	acct, err := s.findAccount(c.ctx, email)
	if err != nil {
		return nil, err
	}

	lane := password.UnknownDevice
	origin := s.origin(c)
	if isKnownDevice(acct.state, origin.GetDevice()) {
		lane = password.KnownDevice
	}

	leave, err := s.cfg.Passwords.Enter(c.ctx, lane, sourceID(origin))
	if err != nil {
		return nil, err
	}
	defer leave()
	attempt, err := s.beginAttempt(c, acct, factorPassword)
	if rejectionCode(err) == codeUserNotFound { // The user was erased after the lookup.
		attempt, err = s.beginAttempt(c, s.unknownAccount(email), factorPassword)
	}
	if err != nil {
		return nil, err
	}

	return attempt, s.verifyPassword(c.ctx, attempt, plain)
}

// verifyPassword checks the password against the account's hash, and completes the attempt as failed if the password is
// wrong. It does the same amount of work for an unknown account.
func (s *Service) verifyPassword(ctx context.Context, a *attempt, plain secret.Text) error {
	phc := a.state.GetCredential()
	if phc == "" {
		phc = s.cfg.Passwords.Dummy()
	}

	ok, err := s.cfg.Passwords.Verify(ctx, plain, phc)
	switch {
	case err != nil:
		a.withdraw()
		return err
	case !ok:
		a.fail(ctx, a.state.GetCredentialVersion())
		return invalidCredentials()
	}

	return nil
}

// continueLogin continues a login after the password was verified.
func (s *Service) continueLogin(c *call, a *attempt, plain secret.Text) error {
	version := a.state.GetCredentialVersion()
	if a.state.GetTotp().GetActive() {
		at, err := a.succeed(c.ctx, version, nil)
		if err != nil {
			return hideRejection(err)
		}

		s.rehashLater(a, plain)
		return c.writeJSON(http.StatusOK, Challenge{
			MFARequired: true,
			Challenge:   s.sealChallenge(challenge{User: a.account.id, Version: version, At: at}),
			Methods:     []string{factorTotp, factorRecovery},
		})
	}

	// The session starts while the attempt is being completed, which saves a round trip. If the completion
	// fails, the session's tokens are never returned.
	var session newSession
	var completeErr, sessionErr error
	runInParallel(
		func() { _, completeErr = a.succeed(c.ctx, version, nil) },
		func() { session, sessionErr = s.startSession(c, a, []string{factorPassword}, a.begunAt) },
	)
	if completeErr != nil {
		s.revokeLater(a.account.id, session.id)
		return hideRejection(completeErr)
	}

	s.rehashLater(a, plain)
	if sessionErr != nil {
		return hideRejection(sessionErr)
	}

	return s.finishLogin(c, a, session)
}

// hideRejection returns the error for a login that had the correct password but could not be completed. A rejection
// means that the account has changed in the meantime, and is reported as invalid credentials. Other errors, such as an
// unavailable server, are returned unchanged.
func hideRejection(err error) error {
	if rejectionCode(err) != "" {
		return invalidCredentials()
	}

	return err
}

// rehashLater replaces a hash that has outdated parameters. This is only possible at login, when the plain password is
// available.
func (s *Service) rehashLater(a *attempt, plain secret.Text) {
	if !s.cfg.Passwords.NeedsRehash(a.state.GetCredential()) {
		return
	}

	s.runLater("rehash a password", func(ctx context.Context) error {
		phc, err := s.hashPassword(ctx, a.origin, plain)
		if err != nil {
			return err
		}

		_, err = s.cfg.Accounts.Users.Do(ctx, a.account.id, &userv1.RehashPassword{
			Credential:        phc,
			CredentialVersion: a.state.GetCredentialVersion(),
		})
		return err
	})
}

// hashPassword hashes a password for a caller whose identity has been verified.
func (s *Service) hashPassword(ctx context.Context, origin *typev1.Origin, plain secret.Text) (phc string, err error) {
	leave, err := s.cfg.Passwords.Enter(ctx, password.NewPassword, sourceID(origin))
	if err != nil {
		return "", err
	}
	defer leave()
	return s.cfg.Passwords.Hash(ctx, plain)
}

// sourceID returns the row ID of the origin's source.
func sourceID(o *typev1.Origin) string { return base64.RawURLEncoding.EncodeToString(o.GetSource()) }
