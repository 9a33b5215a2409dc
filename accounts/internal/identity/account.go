package identity

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"slices"

	"github.com/cqrsflow/cqrsflow/accounts/internal/accountdb"
	"github.com/cqrsflow/cqrsflow/event"
	userv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/accounts/user/v1"
)

// account is the subject of an attempt: a user, or an address without one, whose attempts are counted in the same way.
type account struct {
	id     string
	exists bool
	// state is the user's when they were looked up.
	state *userv1.UserState
}

// findAccount returns the account with a normalised address.
func (s *Service) findAccount(ctx context.Context, email string) (account, error) {
	row, err := s.cfg.Accounts.ByEmail(ctx, email)
	switch {
	case err != nil:
		return account{}, err
	case row.Version > 0:
		return account{row.ID, true, row.State}, nil
	}

	return s.unknownAccount(email), nil
}

// unknownAccount returns the account that stands for an address without a user.
func (s *Service) unknownAccount(email string) account {
	return account{id: base64.RawURLEncoding.EncodeToString(s.pseudonym("email " + email))}
}

// pseudonym returns a name for an address from which it cannot be read, not even by trying. Names change with the key,
// and what is counted under them begins again.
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

// isKnownDevice reports whether the user has logged in from a device before.
func isKnownDevice(u *userv1.UserState, device []byte) bool {
	return len(device) > 0 && slices.ContainsFunc(u.GetDevices(), func(d *userv1.Device) bool {
		return bytes.Equal(d.GetDevice(), device)
	})
}

// effectiveRoles returns the roles that apply in a session. If one of the user's roles requires a second factor, a
// session without one has no roles. Its user can still set up a second factor and log in with it.
func (s *Service) effectiveRoles(u *userv1.UserState, methods []string) []string {
	if u.GetMfaRequired() && !s.cfg.WithoutSecondFactor && !hasSecondFactor(methods) {
		return nil
	}

	return u.GetRoles()
}

// parseEmailField returns the normalised address.
func parseEmailField(email string) (string, error) {
	normal, err := normaliseEmail(email)
	if err != nil {
		return "", invalidRequest(invalidEmailField)
	}

	return normal, nil
}

var invalidEmailField = event.FieldError{Field: "email", Message: "must be an e-mail address such as ada@example.org"}
