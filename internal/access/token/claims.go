package token

import (
	"fmt"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
)

const (
	// Lifetime is the default lifetime of an access token.
	Lifetime = 5 * time.Minute
	// MaxLifetime is the maximum lifetime of an access token that an Issuer creates.
	MaxLifetime = time.Hour
	// leeway is the tolerated difference between clocks.
	leeway = 5 * time.Second

	// mediaType is the typ header of access tokens (RFC 9068, 2.1). It prevents other JWTs from being accepted as
	// access tokens.
	mediaType = "at+jwt"

	// claimSession and the following constants are the names of claims in an access token.
	claimSession = "sid"
	claimRoles   = "roles"
	claimMethods = "amr"
)

// Claims are the contents of an access token.
type Claims struct {
	// ID identifies the token (jti). It is never reused. Tokens of other issuers may have none.
	ID string
	// Subject is the user's ID. For a token of a Provider, it is derived from the token's issuer and subject. An e-mail
	// address never identifies a user.
	Subject string
	Issuer  string
	// Session is the ID of the session (sid). Revoking the session revokes the token. It is empty for tokens of a
	// Provider.
	Session string
	// Roles are the user's roles when the token was issued, sorted.
	Roles []string
	// Tenant is the user's tenant. It is set only for tokens of a Provider that has a TenantClaim.
	Tenant string
	// Methods are how the user logged in (amr): "password", "totp", "recovery_code". No decision depends on them.
	Methods []string
	// IssuedAt and Expires are in whole seconds.
	IssuedAt, Expires time.Time
}

// clone returns a copy that shares no slices with c.
func (c *Claims) clone() Claims {
	cloned := *c
	cloned.Roles = slices.Clone(c.Roles)
	cloned.Methods = slices.Clone(c.Methods)
	return cloned
}

// check validates the subject, the session and the roles. Its error wraps event.ErrInvalid.
func (c *Claims) check() error {
	switch {
	case event.CheckStreamID(c.Subject) != nil:
		return fmt.Errorf("%w: an access token's subject is %q; it must be a user's ID", event.ErrInvalid, c.Subject)
	case event.CheckStreamID(c.Session) != nil:
		return fmt.Errorf("%w: an access token's session is %q; it must be a session's ID", event.ErrInvalid, c.Session)
	case slices.Contains(c.Roles, ""):
		return fmt.Errorf("%w: a role of %s is empty", event.ErrInvalid, c.Subject)
	}

	return nil
}
