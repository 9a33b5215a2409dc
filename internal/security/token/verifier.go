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

// ErrRejected means that a token is not a valid access token here and now. It wraps event.ErrInvalid. The details in
// its message are for logs, and never quote the token. A client only learns that the token is invalid.
var ErrRejected = fmt.Errorf("%w: access token", event.ErrInvalid)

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

	return nil, fmt.Errorf("%w: no key %q", event.ErrNotFound, truncate(id))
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
	issuers map[string]trustedIssuer
	now     func() time.Time
}

// trustedIssuer is an issuer whose tokens are valid.
type trustedIssuer struct {
	audience string
	keys     Source
	provider *Provider // nil for an Issuer
}

// NewVerifier checks the configuration. Errors wrap event.ErrConfig.
func NewVerifier(cfg VerifierConfig) (*Verifier, error) {
	v := &Verifier{issuers: map[string]trustedIssuer{}, now: cfg.Now}
	if v.now == nil {
		v.now = time.Now
	}

	switch own := cfg.Issuer != "" || cfg.Audience != "" || cfg.Keys != nil; {
	case own && (cfg.Issuer == "" || cfg.Audience == "" || cfg.Keys == nil), !own && len(cfg.Providers) == 0:
		return nil, fmt.Errorf("%w: verifying access tokens requires an issuer, an audience and keys", event.ErrConfig)
	case own:
		v.issuers[cfg.Issuer] = trustedIssuer{audience: cfg.Audience, keys: cfg.Keys}
	}

	for _, p := range cfg.Providers {
		if _, twice := v.issuers[p.Issuer]; twice {
			return nil, fmt.Errorf("%w: there are two issuers %s", event.ErrConfig, p.Issuer)
		}

		v.issuers[p.Issuer] = trustedIssuer{audience: p.Audience, keys: p.remote, provider: p}
	}

	return v, nil
}

// Verify returns the claims of a token. The error wraps ErrRejected if the token is invalid, and event.ErrUnavailable
// if the keys are not available. In both cases, access must be denied. Verify does not check whether the session still
// exists.
func (v *Verifier) Verify(ctx context.Context, token secret.Text) (Claims, error) {
	h, said, err := decodeUnverified(token.Reveal())
	if err != nil {
		return Claims{}, err
	}

	iss, _ := said["iss"].(string) // it only determines whose keys are used
	by, ok := v.issuers[iss]
	if !ok {
		return Claims{}, reject("its issuer is %q, which is not configured", truncate(iss))
	}

	key, err := by.keys.Key(ctx, h.KeyID)
	switch {
	case errors.Is(err, event.ErrNotFound):
		return Claims{}, reject("%s has no key %q", iss, truncate(h.KeyID))
	case err != nil:
		return Claims{}, fmt.Errorf("key of an access token: %w", err)
	case !slices.Contains(algorithms(key), h.Algorithm):
		return Claims{}, reject("it is signed with %.20q, which does not fit its key", h.Algorithm)
	}

	alg, _ := jwa.LookupSignatureAlgorithm(h.Algorithm)
	t, err := jwt.Parse([]byte(token.Reveal()), jwt.WithKey(alg, key), jwt.WithVerify(true), jwt.WithValidate(true),
		jwt.WithIssuer(iss), jwt.WithAudience(by.audience), jwt.WithAcceptableSkew(leeway),
		jwt.WithClock(jwt.ClockFunc(v.now)),
		jwt.WithRequiredClaim(jwt.ExpirationKey), jwt.WithRequiredClaim(jwt.IssuedAtKey),
		jwt.WithRequiredClaim(jwt.SubjectKey))
	switch {
	case errors.Is(err, jwt.InvalidAudienceError()):
		return Claims{}, reject("its audience is %.200q, not %q", said["aud"], by.audience)
	case err != nil:
		return Claims{}, fmt.Errorf("%w: %w", ErrRejected, err)
	}

	var c Claims
	c.ID, _ = t.JwtID()
	c.Subject, _ = t.Subject()
	c.Issuer = iss
	c.IssuedAt, _ = t.IssuedAt()
	c.Expires, _ = t.Expiration()
	if strings.TrimSpace(c.Subject) == "" { // all such tokens of a provider would be the same user
		return Claims{}, reject("its subject is empty")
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

// complete adds what only the tokens of an Issuer have. Its errors wrap ErrRejected.
func (c *Claims) complete(h header, said map[string]any) error {
	if h.Type != mediaType {
		return reject("it is a %.20q", h.Type)
	}

	c.Session, _ = said[claimSession].(string)
	roles, ok := said[claimRoles].([]any)
	if !ok || said["nbf"] == nil || c.ID == "" {
		return reject("it lacks roles, nbf or jti")
	}

	for _, r := range roles {
		role, ok := r.(string)
		if !ok {
			return reject("a role is not a string")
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
		return fmt.Errorf("%w: %w", ErrRejected, err)
	}

	return checkLifetime(c, MaxLifetime)
}

func checkLifetime(c *Claims, most time.Duration) error {
	if lives := c.Expires.Sub(c.IssuedAt); lives > most {
		return reject("it is valid for %v; at most %v is allowed", lives, most)
	}

	return nil
}

// header is what matters of a token's header. Everything else in it is ignored (RFC 7515, 4).
type header struct {
	Algorithm string
	Type      string
	KeyID     string
}

// forbiddenHeaders are the members of a header that supply a key, or change what the signature covers.
var forbiddenHeaders = []string{"crit", "jwk", "jku", "x5u", "x5c", "b64", "zip"}

// decodeUnverified returns the header and the claims of a token, which have not been verified yet. It checks the
// token's form before any library reads it.
func decodeUnverified(raw string) (h header, claims map[string]any, err error) {
	parts := strings.Split(raw, ".")
	if len(raw) > maxToken || len(parts) != 3 {
		return h, nil, reject("it is no JWT, or longer than %d bytes", maxToken)
	}
	if strings.ContainsFunc(raw, isInvalidTokenChar) { // libraries trim spaces
		return h, nil, reject("it is not base64url")
	}

	var members map[string]any
	for i, into := range []any{&members, &claims} {
		plain, err := base64.RawURLEncoding.Strict().DecodeString(parts[i])
		if err != nil || json.Unmarshal(plain, into) != nil {
			return h, nil, reject("it is no JWT")
		}
	}

	for _, name := range forbiddenHeaders {
		if _, has := members[name]; has {
			return h, nil, reject("its header contains %q", name)
		}
	}

	h.Algorithm, _ = members["alg"].(string)
	h.Type, _ = members["typ"].(string)
	h.KeyID, _ = members["kid"].(string)
	if h.KeyID == "" {
		return h, nil, reject("it names no key")
	}

	return h, claims, nil
}

func isInvalidTokenChar(r rune) bool {
	return (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9') && r != '-' && r != '_' && r != '.'
}

func reject(format string, args ...any) error {
	return fmt.Errorf("%w: "+format, append([]any{ErrRejected}, args...)...)
}

func truncate(s string) string {
	if len(s) > 64 {
		return s[:64] + "…"
	}

	return s
}
