package token

import (
	"context"
	"errors"
	"fmt"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/http/auth"
	"github.com/cqrsflow/cqrsflow/internal/security/secret"
)

// Caller verifies a token like Verify, but in the form that an auth.Verifier needs. Its errors wrap
// auth.ErrUnauthenticated or event.ErrUnavailable.
func (v *Verifier) Caller(ctx context.Context, token secret.Text) (auth.Caller, error) {
	claims, err := v.Verify(ctx, token)
	switch {
	case errors.Is(err, ErrRejected):
		return auth.Caller{}, auth.Reject("%w", err)
	case err != nil:
		return auth.Caller{}, fmt.Errorf("%w: verify a token: %w", event.ErrUnavailable, err)
	}

	return auth.Caller{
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
