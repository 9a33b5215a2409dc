package authn

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/cqrsflow/cqrsflow/event/principal"
)

// Authenticator identifies the callers of requests.
type Authenticator interface {
	// Authenticate returns the caller that a request's credentials identify. Its error wraps ErrUnauthenticated if the
	// credentials are missing or invalid, and event.ErrUnavailable if they cannot be checked at the moment. In both
	// cases, the request is rejected. Authenticate is called concurrently. It neither reads the body nor changes the
	// request.
	Authenticate(ctx context.Context, r *http.Request) (Caller, error)
}

// ErrUnauthenticated means that a request's credentials are missing or invalid.
var ErrUnauthenticated = errors.New("not authenticated")

// ErrNoCredentials means that a request has no credentials at all, so that policies may permit it as anonymous. It
// wraps ErrUnauthenticated.
var ErrNoCredentials = fmt.Errorf("%w: the request has no credentials", ErrUnauthenticated)

// Caller is the sender of a request. The zero value is an anonymous caller, as in requests to open routes.
type Caller struct {
	principal.Principal
	// Factors lists how the caller logged in ("password", "totp"), for the audit log. It is nil if the method is
	// unknown.
	Factors []string
}

// authenticatedKey is the context key of the principal that WithAuthenticated stores.
type authenticatedKey struct{}

// WithAuthenticated returns a context with a principal that cqrsflow has already authenticated for this request, for
// example in the gateway. A principal from principal.NewContext alone is not trusted, because the application's
// middleware also uses that function. For an anonymous principal, WithAuthenticated returns ctx.
func WithAuthenticated(ctx context.Context, p principal.Principal) context.Context {
	if p.Kind == principal.Anonymous {
		return ctx
	}

	return context.WithValue(principal.NewContext(ctx, p), authenticatedKey{}, p)
}

// Authenticated returns the principal that WithAuthenticated has stored in the context.
func Authenticated(ctx context.Context) (principal.Principal, bool) {
	p, ok := ctx.Value(authenticatedKey{}).(principal.Principal)
	return p, ok
}
