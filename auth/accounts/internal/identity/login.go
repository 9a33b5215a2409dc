package identity

import (
	"context"
	"encoding/base64"
	"net/http"
	"time"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/domain/user"
	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/password"
	typev1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/type/v1"
	userv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/user/v1"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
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

	if err := s.awaitPadding(c.ctx); err != nil {
		return err
	}

	passwordAttempt, err := s.attemptPassword(c, email, secret.Of(in.Password))
	if err != nil {
		if passwordAttempt != nil && passwordAttempt.wrongPasswordTime > 0 {
			s.padFailure(c.ctx, passwordAttempt.wrongPasswordTime)
		}

		return err
	}

	return s.continueLogin(c, passwordAttempt, secret.Of(in.Password))
}

// attemptPassword begins a login attempt for the account that has the e-mail address, and verifies the password.
func (s *Service) attemptPassword(c *call, email string, plain secret.Text) (*attempt, error) {
	acct, err := s.findAccount(c.ctx, email)
	if err != nil {
		return nil, err
	}

	// Known devices wait in a separate queue (a lane), so that an attack from other devices does not delay them.
	lane := password.UnknownDevice
	origin := s.origin(c)
	if user.IsKnownDevice(acct.state, origin.GetDevice()) {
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
func (s *Service) verifyPassword(ctx context.Context, passwordAttempt *attempt, plain secret.Text) error {
	storedHash := passwordAttempt.state.GetCredential()
	if storedHash == "" {
		storedHash = s.cfg.Passwords.Dummy()
	}

	start := time.Now()
	ok, err := s.cfg.Passwords.Verify(ctx, plain, storedHash)
	switch {
	case err != nil:
		passwordAttempt.withdraw()
		return err
	case !ok:
		passwordAttempt.wrongPasswordTime = time.Since(start)
		passwordAttempt.fail(ctx, passwordAttempt.state.GetCredentialVersion())
		return invalidCredentials()
	}

	return nil
}

// continueLogin runs after the password was verified. If the user has a second factor, it responds with a challenge.
// Otherwise it starts a session.
func (s *Service) continueLogin(c *call, passwordAttempt *attempt, plain secret.Text) error {
	version := passwordAttempt.state.GetCredentialVersion()
	if passwordAttempt.state.GetTotp().GetActive() {
		at, err := passwordAttempt.succeed(c.ctx, version, nil)
		if err != nil {
			return hideRejection(err)
		}

		s.rehashLater(passwordAttempt, plain)
		return c.writeJSON(http.StatusOK, Challenge{
			MFARequired: true,
			Challenge:   s.sealChallenge(challenge{User: passwordAttempt.account.id, Version: version, At: at}),
			Methods:     []string{factorTotp, factorRecovery},
		})
	}

	// The session starts while the attempt is being completed, which saves a round trip. If the completion
	// fails, the session's tokens are never returned.
	var session newSession
	var completeErr, sessionErr error
	runInParallel(
		func() { _, completeErr = passwordAttempt.succeed(c.ctx, version, nil) },
		func() {
			session, sessionErr = s.startSession(c, passwordAttempt, []string{factorPassword}, passwordAttempt.begunAt)
		},
	)
	if completeErr != nil {
		s.revokeLater(passwordAttempt.account.id, session.id)
		return hideRejection(completeErr)
	}

	s.rehashLater(passwordAttempt, plain)
	if sessionErr != nil {
		return hideRejection(sessionErr)
	}

	return s.finishLogin(c, passwordAttempt, session)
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

// rehashLater replaces a hash that is imported or has outdated parameters. This is only possible at login, when the
// plain password is available.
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

// sourceID returns the ID of the row that counts the attempts from the origin's network address.
func sourceID(o *typev1.Origin) string { return base64.RawURLEncoding.EncodeToString(o.GetSource()) }
