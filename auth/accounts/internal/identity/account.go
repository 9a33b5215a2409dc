package identity

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/accountdb"
	userv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/user/v1"
	"github.com/cqrsflow/cqrsflow/event"
)

// account is the target of an authentication attempt: either a user, or an e-mail address that belongs to no user.
// Attempts are counted in the same way for both.
type account struct {
	// id is the user's ID or, if there is no such user, the pseudonym of the e-mail address.
	id     string
	exists bool
	// state is the user's state at the time of the lookup.
	state *userv1.UserState
}

// findAccount returns the account for a normalised e-mail address.
func (s *Service) findAccount(ctx context.Context, email string) (account, error) {
	row, err := s.cfg.Accounts.ByEmail(ctx, email)
	switch {
	case err != nil:
		return account{}, err
	case row.Version > 0:
		return account{id: row.ID, exists: true, state: row.State}, nil
	}

	return s.unknownAccount(email), nil
}

// unknownAccount returns the placeholder account for an e-mail address that belongs to no user.
func (s *Service) unknownAccount(email string) account {
	return account{id: base64.RawURLEncoding.EncodeToString(s.pseudonym("email " + email))}
}

// pseudonym returns a keyed hash of an e-mail address or a network address, so that the address cannot be recovered,
// not even by guessing. Pseudonyms change when the key is rotated, and the counters that are stored under them then
// start again.
func (s *Service) pseudonym(address string) []byte {
	_, key := s.keys.addresses.Current()
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte(address))
	return mac.Sum(nil)
}

// attemptTable returns the table in which the account's attempts are counted.
func (s *Service) attemptTable(a account) *accountdb.Table[*userv1.UserState] {
	if a.exists {
		return &s.cfg.Accounts.Users
	}

	return &s.cfg.Accounts.Unknown
}

// effectiveRoles returns the roles that apply in a session. If any of the user's roles requires a second factor and the
// session has not used a second factor, the session gets no roles. The user can still set up a second factor and log in
// with it.
func (s *Service) effectiveRoles(u *userv1.UserState, authMethods []string) []string {
	if u.GetMfaRequired() && !s.cfg.WithoutSecondFactor && !hasSecondFactor(authMethods) {
		return nil
	}

	return u.GetRoles()
}

// readEmail reads a body that is an EmailForm, and returns the normalised address.
func (c *call) readEmail() (string, error) {
	var in EmailForm
	if err := c.readJSON(&in); err != nil {
		return "", err
	}

	return parseEmailField(in.Email)
}

// parseEmailField returns the normalised address, or an error response that marks the request field "email" as invalid.
func parseEmailField(email string) (string, error) {
	normal, err := normaliseEmail(email)
	if err != nil {
		return "", invalidRequest(invalidEmailField)
	}

	return normal, nil
}

var invalidEmailField = event.FieldError{Field: "email", Message: "must be an e-mail address such as ada@example.org"}
