package token

import (
	"context"
	"errors"
	"fmt"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/access/authn"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
)

// Caller verifies a token like Verify, but in the form that an authn.Verifier needs. Its errors wrap
// authn.ErrUnauthenticated or event.ErrUnavailable.
func (v *Verifier) Caller(ctx context.Context, token secret.Text) (authn.Caller, error) {
	claims, err := v.Verify(ctx, token)
	switch {
	case errors.Is(err, ErrRejected):
		return authn.Caller{}, authn.Reject("%w", err)
	case err != nil:
		return authn.Caller{}, fmt.Errorf("%w: verify a token: %w", event.ErrUnavailable, err)
	}

	return authn.Caller{
		Principal: principal.Principal{
			Kind:    principal.User,
			ID:      claims.Subject,
			Session: claims.Session,
			Roles:   claims.Roles,
			Tenant:  claims.Tenant,
		},
		Factors: claims.Methods,
	}, nil
}
