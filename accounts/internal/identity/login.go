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
	if err := c.read(&in); err != nil {
		return err
	}

	email, err := addressOf(in.Email)
	if err != nil {
		return err
	}
	if in.Password == "" || len(in.Password) > password.MaxBytes {
		return invalid(event.FieldError{Field: "password", Message: "must have 1 to 4096 bytes"})
	}

	a, err := s.try(c, email, secret.Of(in.Password))
	if err != nil {
		return err
	}

	return s.passed(c, a, secret.Of(in.Password))
}

// try begins an attempt at the account with an address, and checks whether the password is the account's.
func (s *Service) try(c *call, email string, plain secret.Text) (*attempt, error) {
	who, err := s.find(c.ctx, email)
	if err != nil {
		return nil, err
	}

	lane, origin := password.Strangers, s.origin(c)
	if knows(who.state, origin.GetDevice()) {
		lane = password.Known
	}

	leave, err := s.cfg.Passwords.Enter(c.ctx, lane, sourceOf(origin))
	if err != nil {
		return nil, err
	}
	defer leave()
	a, err := s.begin(c, who, factorPassword)
	if rejected(err) == codeUserNotFound { // erased a moment ago
		a, err = s.begin(c, s.nobody(email), factorPassword)
	}
	if err != nil {
		return nil, err
	}

	return a, s.verify(c.ctx, a, plain)
}

// verify checks whether the password is the account's. If not, it completes the attempt as failed. For an unknown
// account, it does the same work.
func (s *Service) verify(ctx context.Context, a *attempt, plain secret.Text) error {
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

// passed continues a login after the correct password.
func (s *Service) passed(c *call, a *attempt, plain secret.Text) error {
	version := a.state.GetCredentialVersion()
	if a.state.GetTotp().GetActive() {
		at, err := a.succeed(c.ctx, version, nil)
		if err != nil {
			return refusedOr(err)
		}

		s.rehash(a, plain)
		return c.write(http.StatusOK, Challenge{
			MFARequired: true,
			Challenge:   s.sealChallenge(challenge{User: a.who.id, Version: version, At: at}),
			Methods:     []string{factorTotp, factorRecovery},
		})
	}

	// The session starts while the attempt is being completed, which saves a round trip. If the attempt is refused,
	// nobody gets the session's tokens.
	var session opening
	var completed, opened error
	both(func() {
		_, completed = a.succeed(c.ctx, version, nil)
	}, func() { session, opened = s.open(c, a, []string{factorPassword}, a.at) })
	if completed != nil {
		s.revokeLater(a.who.id, session.id)
		return refusedOr(completed)
	}

	s.rehash(a, plain)
	if opened != nil {
		return refusedOr(opened)
	}

	return s.admit(c, a, session)
}

// refusedOr returns the answer to a correct password whose attempt could not be completed: either the account has
// changed in the meantime, or a server did not answer.
func refusedOr(err error) error {
	if rejected(err) != "" {
		return invalidCredentials()
	}

	return err
}

// rehash replaces a hash with outdated parameters, now that the password is known.
func (s *Service) rehash(a *attempt, plain secret.Text) {
	if !s.cfg.Passwords.NeedsRehash(a.state.GetCredential()) {
		return
	}

	s.later("rehash a password", func(ctx context.Context) error {
		phc, err := s.hash(ctx, a.origin, plain)
		if err != nil {
			return err
		}

		_, err = s.cfg.Accounts.Users.Do(ctx, a.who.id, &userv1.RehashPassword{
			Credential:        phc,
			CredentialVersion: a.state.GetCredentialVersion(),
		})
		return err
	})
}

// hash hashes the password of somebody who has proved who they are.
func (s *Service) hash(ctx context.Context, origin *typev1.Origin, plain secret.Text) (phc string, err error) {
	leave, err := s.cfg.Passwords.Enter(ctx, password.Choosing, sourceOf(origin))
	if err != nil {
		return "", err
	}
	defer leave()
	return s.cfg.Passwords.Hash(ctx, plain)
}

// sourceOf returns the ID of the row of a source.
func sourceOf(o *typev1.Origin) string { return base64.RawURLEncoding.EncodeToString(o.GetSource()) }
