package token

import (
	"context"
	"crypto"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/lestrrat-go/jwx/v3/jwa"
	"github.com/lestrrat-go/jwx/v3/jwt"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/security/secret"
)

// ErrRefused means that a token is not a valid access token here and now. It wraps event.ErrInvalid. The details in its
// message are for logs, and never quote the token. A client only learns that the token is invalid.
var ErrRefused = fmt.Errorf("%w: access token", event.ErrInvalid)

// maxToken is the maximum length of an access token, in bytes.
const maxToken = 8 << 10

// Source finds the public key with an ID. Its error wraps event.ErrNotFound if there is none. Any other error means
// that the source cannot tell.
type Source interface {
	Key(ctx context.Context, id string) (crypto.PublicKey, error)
}

// Key implements Source, for processes that both issue and verify tokens.
func (s *KeySet) Key(_ context.Context, id string) (crypto.PublicKey, error) {
	if key, ok := s.public[id]; ok {
		return key, nil
	}

	return nil, fmt.Errorf("%w: no key %q", event.ErrNotFound, clip(id))
}

// Key implements Source.
func (f *Folder) Key(ctx context.Context, id string) (crypto.PublicKey, error) {
	return f.Keys().Key(ctx, id)
}

// VerifierConfig configures which tokens are valid: those of an Issuer, those of providers, or both.
type VerifierConfig struct {
	// Issuer and Audience are those of an Issuer, and Keys the source of its keys. Set all of them or none.
	Issuer, Audience string
	Keys             Source
	// Providers are those of OpenID Connect whose tokens are valid, too.
	Providers []*Provider
	// Now defaults to time.Now.
	Now func() time.Time
}

// Verifier checks access tokens. It is safe for concurrent use.
type Verifier struct {
	issuers map[string]trusted
	now     func() time.Time
}

// trusted is an issuer whose tokens are valid.
type trusted struct {
	audience string
	keys     Source
	provider *Provider // nil for an Issuer
}

// NewVerifier checks the configuration. Errors wrap event.ErrConfig.
func NewVerifier(cfg VerifierConfig) (*Verifier, error) {
	v := &Verifier{issuers: map[string]trusted{}, now: cfg.Now}
	if v.now == nil {
		v.now = time.Now
	}

	switch own := cfg.Issuer != "" || cfg.Audience != "" || cfg.Keys != nil; {
	case own && (cfg.Issuer == "" || cfg.Audience == "" || cfg.Keys == nil), !own && len(cfg.Providers) == 0:
		return nil, fmt.Errorf("%w: verifying access tokens requires an issuer, an audience and keys", event.ErrConfig)
	case own:
		v.issuers[cfg.Issuer] = trusted{audience: cfg.Audience, keys: cfg.Keys}
	}

	for _, p := range cfg.Providers {
		if _, twice := v.issuers[p.Issuer]; twice {
			return nil, fmt.Errorf("%w: there are two issuers %s", event.ErrConfig, p.Issuer)
		}

		v.issuers[p.Issuer] = trusted{audience: p.Audience, keys: p.remote, provider: p}
	}

	return v, nil
}

// Verify returns the claims of a token. The error wraps ErrRefused if the token is invalid, and event.ErrUnavailable if
// the keys are not available. In both cases, access must be denied. Verify does not check whether the session still
// exists.
func (v *Verifier) Verify(ctx context.Context, token secret.Text) (Claims, error) {
	h, said, err := split(token.Reveal())
	if err != nil {
		return Claims{}, err
	}

	iss, _ := said["iss"].(string) // it only determines whose keys are used
	by, ok := v.issuers[iss]
	if !ok {
		return Claims{}, refuse("its issuer is %q, which is not configured", clip(iss))
	}

	key, err := by.keys.Key(ctx, h.KeyID)
	switch {
	case errors.Is(err, event.ErrNotFound):
		return Claims{}, refuse("%s has no key %q", iss, clip(h.KeyID))
	case err != nil:
		return Claims{}, fmt.Errorf("key of an access token: %w", err)
	case !slices.Contains(algorithms(key), h.Algorithm):
		return Claims{}, refuse("it is signed with %.20q, which does not fit its key", h.Algorithm)
	}

	alg, _ := jwa.LookupSignatureAlgorithm(h.Algorithm)
	t, err := jwt.Parse([]byte(token.Reveal()), jwt.WithKey(alg, key), jwt.WithVerify(true), jwt.WithValidate(true),
		jwt.WithIssuer(iss), jwt.WithAudience(by.audience), jwt.WithAcceptableSkew(leeway),
		jwt.WithClock(jwt.ClockFunc(v.now)),
		jwt.WithRequiredClaim(jwt.ExpirationKey), jwt.WithRequiredClaim(jwt.IssuedAtKey),
		jwt.WithRequiredClaim(jwt.SubjectKey))
	switch {
	case errors.Is(err, jwt.InvalidAudienceError()):
		return Claims{}, refuse("its audience is %.200q, not %q", said["aud"], by.audience)
	case err != nil:
		return Claims{}, fmt.Errorf("%w: %w", ErrRefused, err)
	}

	var c Claims
	c.ID, _ = t.JwtID()
	c.Subject, _ = t.Subject()
	c.Issuer = iss
	c.IssuedAt, _ = t.IssuedAt()
	c.Expires, _ = t.Expiration()
	if strings.TrimSpace(c.Subject) == "" { // all such tokens of a provider would be the same user
		return Claims{}, refuse("its subject is empty")
	}

	if by.provider != nil {
		err = by.provider.complete(&c, h, said)
	} else {
		err = c.complete(h, said)
	}

	if err != nil {
		return Claims{}, err
	}

	return c, nil
}

// complete adds what only the tokens of an Issuer have. Its errors wrap ErrRefused.
func (c *Claims) complete(h header, said map[string]any) error {
	if h.Type != mediaType {
		return refuse("it is a %.20q", h.Type)
	}

	c.Session, _ = said[claimSession].(string)
	roles, ok := said[claimRoles].([]any)
	if !ok || said["nbf"] == nil || c.ID == "" {
		return refuse("it lacks roles, nbf or jti")
	}

	for _, r := range roles {
		role, ok := r.(string)
		if !ok {
			return refuse("a role is not a string")
		}

		c.Roles = append(c.Roles, role)
	}

	slices.Sort(c.Roles)
	methods, _ := said[claimMethods].([]any)
	for _, m := range methods {
		if method, ok := m.(string); ok {
			c.Methods = append(c.Methods, method)
		}
	}

	if err := c.check(); err != nil {
		return fmt.Errorf("%w: %w", ErrRefused, err)
	}

	return livesAtMost(c, MaxLifetime)
}

func livesAtMost(c *Claims, most time.Duration) error {
	if lives := c.Expires.Sub(c.IssuedAt); lives > most {
		return refuse("it is valid for %v; at most %v is allowed", lives, most)
	}

	return nil
}

// header is what matters of a token's header. Everything else in it is ignored (RFC 7515, 4).
type header struct {
	Algorithm string
	Type      string
	KeyID     string
}

// dangerous are the members of a header that supply a key, or change what the signature covers.
var dangerous = []string{"crit", "jwk", "jku", "x5u", "x5c", "b64", "zip"}

// split returns the header and the claims of a token, which have not been verified yet. It checks the token's form
// before any library reads it.
func split(raw string) (h header, claims map[string]any, err error) {
	parts := strings.Split(raw, ".")
	if len(raw) > maxToken || len(parts) != 3 {
		return h, nil, refuse("it is no JWT, or longer than %d bytes", maxToken)
	}
	if strings.ContainsFunc(raw, isForeign) { // libraries trim spaces
		return h, nil, refuse("it is not base64url")
	}

	var members map[string]any
	for i, into := range []any{&members, &claims} {
		plain, err := base64.RawURLEncoding.Strict().DecodeString(parts[i])
		if err != nil || json.Unmarshal(plain, into) != nil {
			return h, nil, refuse("it is no JWT")
		}
	}

	for _, name := range dangerous {
		if _, has := members[name]; has {
			return h, nil, refuse("its header contains %q", name)
		}
	}

	h.Algorithm, _ = members["alg"].(string)
	h.Type, _ = members["typ"].(string)
	h.KeyID, _ = members["kid"].(string)
	if h.KeyID == "" {
		return h, nil, refuse("it names no key")
	}

	return h, claims, nil
}

func isForeign(r rune) bool {
	return (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9') && r != '-' && r != '_' && r != '.'
}

func refuse(format string, args ...any) error {
	return fmt.Errorf("%w: "+format, append([]any{ErrRefused}, args...)...)
}

func clip(s string) string {
	if len(s) > 64 {
		return s[:64] + "…"
	}

	return s
}
