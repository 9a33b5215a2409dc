package identity

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/access/authn"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
)

// CurrentRoles looks up the current state of users and sessions. *accountdb.Store implements it.
type CurrentRoles interface {
	// Roles returns the current roles of the user of a session. Its error wraps event.ErrNotFound if the session has
	// ended, or its user has been locked or erased. Any other error means that the session cannot be checked at the
	// moment.
	Roles(ctx context.Context, user, session string) ([]string, error)
}

// Verifier is the authn.Verifier of users' access tokens.
type Verifier struct {
	// Tokens checks the token itself, as *token.Verifier does.
	Tokens interface {
		Caller(context.Context, secret.Text) (authn.Caller, error)
	}
	// Sessions checks that the token's session is still valid, and returns the user's current roles.
	Sessions CurrentRoles
	// Tenant is given to every caller. It is empty, except during development.
	Tenant string
}

// Verify checks an access token. It also rejects a token whose session has ended, and a token with a role that the user
// has since lost. A refreshed token contains only the remaining roles.
func (v Verifier) Verify(ctx context.Context, accessToken secret.Text) (authn.Caller, error) {
	caller, err := v.Tokens.Caller(ctx, accessToken)
	if err != nil {
		return authn.Caller{}, err
	}

	roles, err := v.Sessions.Roles(ctx, caller.ID, caller.Session)
	switch {
	case errors.Is(err, event.ErrNotFound):
		return authn.Caller{}, authn.Reject("user %s, session %s: %w", caller.ID, caller.Session, err)
	case err != nil:
		return authn.Caller{}, fmt.Errorf("%w: user %s, session %s: %w",
			event.ErrUnavailable, caller.ID, caller.Session, err)
	}

	for _, role := range caller.Roles {
		if !slices.Contains(roles, role) {
			return authn.Caller{}, authn.Reject(
				"user %s, session %s: the token has the role %s, which the user has lost",
				caller.ID, caller.Session, role)
		}
	}

	caller.Tenant = v.Tenant
	return caller, nil
}
