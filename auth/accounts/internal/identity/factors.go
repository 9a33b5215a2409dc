package identity

import (
	"context"
	"net/http"
	"strings"

	userv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/user/v1"
	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/totp"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
)

// enrolTotp handles POST /v1/auth/mfa/totp. It creates a seed, which is the secret that the authenticator app shares.
// The seed becomes the user's second factor only after activateTotp has received a valid code.
func (s *Service) enrolTotp(c *call) error {
	seed := totp.NewSeed()
	// A colon separates the product from the account in the URI, so the address must not contain a colon.
	uri, err := seed.URI(s.cfg.Product, strings.ReplaceAll(c.caller.user.GetEmail(), ":", "_"))
	if err != nil {
		return err
	}

	_, err = s.cfg.Accounts.Users.Do(c.ctx, c.caller.User, &userv1.BeginTotpEnrolment{
		Seed:           s.sealSeed(c.caller.User, seed),
		Authentication: c.caller.authentication(),
		Origin:         s.origin(c),
	})
	if err != nil {
		return err
	}

	s.logCredentialChange(c, "totp_enrolled")
	return c.writeJSON(http.StatusOK, Enrolment{URI: uri.Reveal(), Secret: seed.Base32()})
}

// activateTotp handles POST /v1/auth/mfa/totp/activate. It ends the user's other sessions, because they were
// authenticated with the password alone.
func (s *Service) activateTotp(c *call) error {
	var in CodeForm
	if err := c.readJSON(&in); err != nil {
		return err
	}

	user := c.caller.user
	switch {
	case user.GetTotp() == nil:
		return publicRejections["totp_not_enrolled"]
	case user.GetTotp().GetActive():
		return publicRejections["totp_already_active"]
	}

	step, ok, err := s.checkTotp(c.caller.User, user, secret.Of(in.Code))
	if err != nil {
		return err
	}
	if !ok {
		return wrongTotpCode()
	}

	codes, hashes, err := newRecoveryCodes(c.caller.User)
	if err != nil {
		return err
	}

	_, err = s.cfg.Accounts.Users.Do(c.ctx, c.caller.User, &userv1.ActivateTotp{
		SecondFactorVersion: user.GetSecondFactorVersion(),
		TotpStep:            step,
		RecoveryCodes:       hashes,
		Authentication:      c.caller.authentication(),
		Origin:              s.origin(c),
	})
	if err != nil {
		return err
	}

	s.logCredentialChange(c, "totp_activated")
	return c.writeJSON(http.StatusOK, RecoveryCodes{codes})
}

// removeTotp handles DELETE /v1/auth/mfa/totp.
func (s *Service) removeTotp(c *call) error {
	_, err := s.cfg.Accounts.Users.Do(c.ctx, c.caller.User, &userv1.RemoveTotp{
		Authentication: c.caller.authentication(),
		Origin:         s.origin(c),
	})
	if err != nil {
		return err
	}

	s.logCredentialChange(c, "totp_removed")
	return c.writeNoContent()
}

// resetFactor lets operators help users who have lost the second factor and the recovery codes, and who therefore
// cannot log in to remove the factor. It removes the factor and ends all sessions of the user.
func (s *Service) resetFactor(c *call) error {
	err := s.performOnUser(c, "user reset-factor", "", func(ctx context.Context, id string) error {
		_, err := s.cfg.Accounts.Users.Do(ctx, id, &userv1.RemoveTotp{})
		return err
	})
	if err != nil {
		return err
	}

	return c.writeNoContent()
}

// replaceRecoveryCodes handles POST /v1/auth/mfa/recovery-codes. It invalidates the earlier codes.
func (s *Service) replaceRecoveryCodes(c *call) error {
	codes, hashes, err := newRecoveryCodes(c.caller.User)
	if err != nil {
		return err
	}

	_, err = s.cfg.Accounts.Users.Do(c.ctx, c.caller.User, &userv1.ReplaceRecoveryCodes{
		RecoveryCodes:  hashes,
		Authentication: c.caller.authentication(),
		Origin:         s.origin(c),
	})
	if err != nil {
		return err
	}

	s.logCredentialChange(c, "recovery_codes_replaced")
	return c.writeJSON(http.StatusOK, RecoveryCodes{codes})
}

// logCredentialChange logs a change to the caller's credentials.
func (s *Service) logCredentialChange(c *call, change string) {
	s.cfg.Logger.Info("credentials changed", "what", change, "user", c.caller.User, "session", c.caller.Session)
}
