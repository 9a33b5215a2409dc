package authn

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/access/signature"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
)

// Verifier checks the access tokens of one kind, such as the tokens of an OpenID Connect provider.
type Verifier interface {
	// Verify returns the caller that a token identifies. It returns the same errors as an Authenticator.
	Verify(ctx context.Context, token secret.Text) (Caller, error)
}

// Config determines which callers are accepted. At least one of Verifiers, Operator and Login is required.
type Config struct {
	// Verifiers check the token in the Authorization header (RFC 6750). The first verifier that accepts the token
	// identifies the caller.
	Verifiers []Verifier
	// Operator is an optional token that is valid until the process ends. A caller with this token is a service
	// principal.
	Operator secret.Text
	// Service is the ID of that principal. It is required if Operator is set.
	Service string
	// Login is the application's custom authentication, for requests without one of these tokens. Optional.
	Login func(*http.Request) (principal.Principal, error)
}

// MinOperator is the minimum length of the operator's token, in bytes.
const MinOperator = 16

// Chain is an Authenticator that tries the operator's token, then Config.Verifiers, and then Config.Login. It ignores
// tokens in URLs. It is safe for concurrent use.
type Chain struct {
	cfg Config
	// operator is the SHA-256 of the operator's token, so that comparing takes constant time.
	operator [sha256.Size]byte
}

// New returns a Chain. Its error wraps event.ErrConfig.
func New(cfg Config) (*Chain, error) {
	operator := cfg.Operator.Reveal()
	switch {
	case len(cfg.Verifiers) == 0 && operator == "" && cfg.Login == nil:
		return nil, fmt.Errorf(
			"%w: authentication: set Verifiers, Operator or Login; otherwise every request is rejected",
			event.ErrConfig)
	case operator != "" && len(operator) < MinOperator:
		return nil, fmt.Errorf("%w: authentication: the operator's token has %d characters; it needs at least %d",
			event.ErrConfig, len(operator), MinOperator)
	case operator != "" && cfg.Service == "":
		return nil, fmt.Errorf("%w: authentication: the operator's token needs the name of a service", event.ErrConfig)
	}

	return &Chain{cfg: cfg, operator: sha256.Sum256([]byte(operator))}, nil
}

// Authenticate implements Authenticator.
func (c *Chain) Authenticate(ctx context.Context, r *http.Request) (Caller, error) {
	if known, ok := Authenticated(r.Context()); ok { // for example, by a gateway
		return Caller{Principal: known}, nil
	}

	caller, err := c.bearer(ctx, r)
	if c.cfg.Login == nil || !errors.Is(err, ErrUnauthenticated) {
		return caller, err
	}

	return c.login(r, err)
}

// login authenticates a request with Config.Login. tokenErr is the reason why no bearer token was accepted.
func (c *Chain) login(r *http.Request, tokenErr error) (Caller, error) {
	identified, err := c.cfg.Login(r)
	switch {
	case errors.Is(err, event.ErrUnavailable):
		return Caller{}, err
	case err != nil:
		return Caller{}, fmt.Errorf("%w: %w", ErrUnauthenticated, err)
	case identified.Kind == principal.Anonymous && len(c.cfg.Verifiers) > 0 && bearerToken(r) != "":
		return Caller{}, tokenErr // the client must learn that its token has expired, and not get an anonymous response
	case identified.Kind != principal.Anonymous:
		if err := event.CheckStreamID(identified.ID); err != nil {
			return Caller{}, Reject(
				"the user's ID from Config.Authenticate must be valid as a stream ID; use a key or a hash: %w", err)
		}
	}

	// Such a principal could not be signed, so its commands would fail, and backends would take it for anonymous.
	if roles := slices.Compact(slices.Sorted(slices.Values(identified.Roles))); len(roles) > signature.MaxRoles {
		reason := fmt.Sprintf("it gives the user %d roles, and at most %d are allowed", len(roles), signature.MaxRoles)
		return Caller{}, Reject("Config.Authenticate must return only the roles that policies use: %w", Reason(reason))
	}

	if identified.Tenant != "" {
		if err := event.CheckTenant(identified.Tenant); err != nil {
			return Caller{}, Reject("Config.Authenticate: %w", err)
		}
	}

	return Caller{Principal: identified}, nil
}

// bearer authenticates a request by its bearer token.
func (c *Chain) bearer(ctx context.Context, r *http.Request) (Caller, error) {
	values := r.Header.Values("Authorization")
	if len(values) == 0 {
		return Caller{}, ErrNoCredentials
	}
	if len(values) > 1 {
		return Caller{}, Reject("%w", Reason("the request has more than one Authorization header"))
	}

	token := bearerToken(r)
	if token == "" {
		return Caller{}, Reject("%w", Reason("the Authorization header must have the form Bearer TOKEN"))
	}

	tokenHash := sha256.Sum256([]byte(token))
	if subtle.ConstantTimeCompare(tokenHash[:], c.operator[:]) == 1 {
		return Caller{Principal: principal.Principal{Kind: principal.Service, ID: c.cfg.Service}}, nil
	}
	if len(c.cfg.Verifiers) == 0 {
		return Caller{}, Reject("the token is not the operator's")
	}

	var rejection error
	for _, verifier := range c.cfg.Verifiers {
		caller, err := verifier.Verify(ctx, secret.Of(token))
		if !errors.Is(err, ErrUnauthenticated) {
			return caller, err
		}

		// Only the verifier of the token's issuer knows what is wrong with the token.
		if rejection == nil || errors.Is(rejection, ErrUnknownIssuer) {
			rejection = err
		}
	}

	return Caller{}, rejection
}

// bearerToken returns the token in a request's Authorization header, or "".
func bearerToken(r *http.Request) string {
	scheme, value, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if !strings.EqualFold(scheme, "Bearer") {
		return ""
	}

	return strings.TrimSpace(value)
}

// Reject returns an error that wraps ErrUnauthenticated.
func Reject(format string, args ...any) error {
	return fmt.Errorf("%w: "+format, append([]any{ErrUnauthenticated}, args...)...)
}
