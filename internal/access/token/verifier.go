package token

import (
	"context"
	"crypto"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/lestrrat-go/jwx/v4/jwa"
	"github.com/lestrrat-go/jwx/v4/jwt"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/access/authn"
	"github.com/cqrsflow/cqrsflow/internal/base/bounded"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
)

// ErrRejected means that a token is not a valid access token for this application at this time. It wraps
// event.ErrInvalid. The message is for logs and never quotes the token. If the client can fix the problem, the error
// also wraps an authn.Reason.
var ErrRejected = fmt.Errorf("%w: access token", event.ErrInvalid)

// maxToken is the maximum length of an access token, in bytes. Providers list a user's groups in the token, and 200
// groups take about 11 kB. The limit is half of what package httpserver accepts for all headers of a request.
const maxToken = 32 << 10

// Source finds a public key by its ID. The error wraps event.ErrNotFound if there is no such key. Any other error means
// that the source cannot determine whether the key exists.
type Source interface {
	Key(ctx context.Context, id string) (crypto.PublicKey, error)
}

// Key implements Source, for processes that both issue and verify tokens.
func (s *KeySet) Key(_ context.Context, id string) (crypto.PublicKey, error) {
	if key, ok := s.public[id]; ok {
		return key, nil
	}

	return nil, fmt.Errorf("%w: no key %q", event.ErrNotFound, bounded.Clip(id))
}

// Key implements Source.
func (f *Folder) Key(ctx context.Context, id string) (crypto.PublicKey, error) {
	return f.Keys().Key(ctx, id)
}

// VerifierConfig configures which tokens are accepted: the tokens of an Issuer, the tokens of providers, or both.
type VerifierConfig struct {
	// Issuer and Audience must match the IssuerConfig, and Keys is the source of that Issuer's keys. Set all three
	// fields or none.
	Issuer, Audience string
	Keys             Source
	// Providers are the OpenID Connect providers whose tokens are also accepted.
	Providers []*Provider
	// Now defaults to time.Now.
	Now func() time.Time
}

// Verifier checks access tokens. It is safe for concurrent use.
type Verifier struct {
	issuers  map[string]trustedIssuer
	now      func() time.Time
	verified *verifiedTokens
}

// trustedIssuer is an issuer whose tokens are accepted.
type trustedIssuer struct {
	audience string
	keys     Source
	provider *Provider // nil for the application's own Issuer
}

// NewVerifier validates the configuration and returns a Verifier. Errors wrap event.ErrConfig.
func NewVerifier(cfg VerifierConfig) (*Verifier, error) {
	v := &Verifier{verified: newVerifiedTokens(), issuers: map[string]trustedIssuer{}, now: cfg.Now}
	if v.now == nil {
		v.now = time.Now
	}

	anySet := cfg.Issuer != "" || cfg.Audience != "" || cfg.Keys != nil
	allSet := cfg.Issuer != "" && cfg.Audience != "" && cfg.Keys != nil
	switch {
	case anySet && !allSet, !anySet && len(cfg.Providers) == 0:
		return nil, fmt.Errorf("%w: verifying access tokens requires an issuer, an audience and keys", event.ErrConfig)
	case allSet:
		v.issuers[cfg.Issuer] = trustedIssuer{audience: cfg.Audience, keys: cfg.Keys}
	}

	for _, p := range cfg.Providers {
		if _, duplicate := v.issuers[p.Issuer]; duplicate {
			return nil, fmt.Errorf("%w: there are two issuers %s", event.ErrConfig, p.Issuer)
		}

		v.issuers[p.Issuer] = trustedIssuer{audience: p.Audience, keys: p.remote, provider: p}
	}

	return v, nil
}

// Verify returns the claims of a token. The error wraps ErrRejected if the token is invalid, and event.ErrUnavailable
// if the keys are not available. In both cases, access must be denied. Verify does not check whether the session still
// exists.
//
// The signature of a token is checked only once, but its expiry and its key are checked at each call.
func (v *Verifier) Verify(ctx context.Context, token secret.Text) (Claims, error) {
	hash := sha256.Sum256([]byte(token.Reveal()))
	if known, ok := v.verified.Get(hash); ok && known.isValidAt(v.now()) {
		key, err := v.findKey(ctx, known.claims.Issuer, known.keyID)
		if err != nil {
			return Claims{}, err
		}
		if known.isSignedBy(key) {
			return known.claims.clone(), nil
		}
	}

	verified, err := v.parse(ctx, token.Reveal())
	if err != nil {
		return Claims{}, err
	}

	v.verified.Add(hash, verified)
	return verified.claims.clone(), nil
}

// findKey returns the current key of a configured issuer. It fails like Verify.
func (v *Verifier) findKey(ctx context.Context, issuer, id string) (crypto.PublicKey, error) {
	key, err := v.issuers[issuer].keys.Key(ctx, id)
	switch {
	case errors.Is(err, event.ErrNotFound):
		return nil, reject("%s has no key %q", issuer, bounded.Clip(id))
	case err != nil:
		return nil, fmt.Errorf("key of an access token: %w", err)
	}

	return key, nil
}

// parse checks the format, the signature and the claims of a token. It fails like Verify.
func (v *Verifier) parse(ctx context.Context, token string) (*verifiedToken, error) {
	head, rawClaims, err := decodeUnverified(token)
	if err != nil {
		return nil, err
	}

	issuerName, _ := rawClaims["iss"].(string) // not verified yet: it only selects the keys
	issuer, ok := v.issuers[issuerName]
	if !ok {
		return nil, fmt.Errorf("%w: %w: %q", ErrRejected, authn.ErrUnknownIssuer, bounded.Clip(issuerName))
	}

	key, err := v.findKey(ctx, issuerName, head.KeyID)
	if err != nil {
		return nil, err
	}
	if !slices.Contains(algorithms(key), head.Algorithm) {
		return nil, reject("it is signed with %.20q, which does not fit its key", head.Algorithm)
	}

	alg, _ := jwa.LookupSignatureAlgorithm(head.Algorithm)
	parsed, err := jwt.Parse([]byte(token),
		jwt.WithKey(alg, key),
		jwt.WithVerify(true),
		jwt.WithValidate(true),
		jwt.WithIssuer(issuerName),
		jwt.WithAudience(issuer.audience),
		jwt.WithAcceptableSkew(leeway),
		jwt.WithClock(jwt.ClockFunc(v.now)),
		jwt.WithRequiredClaim(jwt.ExpirationKey),
		jwt.WithRequiredClaim(jwt.IssuedAtKey),
		jwt.WithRequiredClaim(jwt.SubjectKey),
	)
	switch {
	case errors.Is(err, jwt.InvalidAudienceError{}):
		return nil, reject("its audience is %.200q, not %q", rawClaims["aud"], issuer.audience)
	case errors.Is(err, jwt.TokenExpiredError{}):
		return nil, reject("it has expired; refresh it, or log in again")
	case errors.Is(err, jwt.TokenNotYetValidError{}), errors.Is(err, jwt.InvalidIssuedAtError{}):
		return nil, reject("its claim nbf or iat is in the future; check the clock of its issuer")
	case errors.Is(err, jwt.MissingRequiredClaimError{}):
		return nil, reject("it lacks one of the claims exp, iat and sub")
	case err != nil:
		return nil, fmt.Errorf("%w: %w", ErrRejected, err)
	}

	var claims Claims
	claims.ID, _ = parsed.JwtID()
	claims.Subject, _ = parsed.Subject()
	claims.Issuer = issuerName
	claims.IssuedAt, _ = parsed.IssuedAt()
	claims.Expires, _ = parsed.Expiration()
	if strings.TrimSpace(claims.Subject) == "" { // all such tokens of a provider would be the same user
		return nil, reject("its subject is empty")
	}

	if issuer.provider != nil {
		err = issuer.provider.complete(&claims, head, rawClaims)
	} else {
		err = claims.complete(head, rawClaims)
	}

	if err != nil {
		return nil, err
	}

	return &verifiedToken{claims: claims, keyID: head.KeyID, key: key, verifiedAt: v.now().Round(0)}, nil
}

// complete adds and validates the claims that only the application's own tokens contain: session, roles and methods.
// Its errors wrap ErrRejected.
func (c *Claims) complete(head header, raw map[string]any) error {
	if head.Type != mediaType {
		return reject("it is a %.20q", head.Type)
	}

	c.Session, _ = raw[claimSession].(string)
	roles, ok := raw[claimRoles].([]any)
	if !ok || raw["nbf"] == nil || c.ID == "" {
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
	methods, _ := raw[claimMethods].([]any)
	for _, m := range methods {
		if method, ok := m.(string); ok {
			c.Methods = append(c.Methods, method)
		}
	}

	if err := c.check(); err != nil {
		return fmt.Errorf("%w: %w", ErrRejected, err)
	}

	return checkLifetime(c, MaxLifetime, "cqrsflow")
}

// checkLifetime rejects a token that is valid for longer than limit. limitedBy names the source of the limit.
func checkLifetime(c *Claims, limit time.Duration, limitedBy string) error {
	if lifetime := c.Expires.Sub(c.IssuedAt); lifetime > limit {
		return reject("it is valid for %v; at most %v is allowed by %s", lifetime, limit, limitedBy)
	}

	return nil
}

// header contains the relevant members of a token's header. All other members are ignored (RFC 7515, 4).
type header struct {
	Algorithm string
	Type      string
	KeyID     string
}

// forbiddenHeaders are the header members that supply a key or change what the signature covers.
var forbiddenHeaders = []string{"crit", "jwk", "jku", "x5u", "x5c", "b64", "zip"}

// decodeUnverified returns the header and the claims of a token without verifying them. It checks the token's format
// before any library reads the token.
func decodeUnverified(raw string) (head header, claims map[string]any, err error) {
	if len(raw) > maxToken {
		return head, nil, reject("it has %d bytes, and at most %d are allowed; let its issuer include fewer groups "+
			"or other claims", len(raw), maxToken)
	}

	parts := strings.Split(raw, ".")
	if len(parts) != 3 {
		return head, nil, reject("it is not a signed JWT")
	}
	if strings.ContainsFunc(raw, isInvalidTokenChar) { // libraries trim spaces
		return head, nil, reject("it has characters other than those of base64url, such as spaces or quotes")
	}

	var members map[string]any
	for i, into := range []any{&members, &claims} {
		plain, err := base64.RawURLEncoding.Strict().DecodeString(parts[i])
		if err != nil || json.Unmarshal(plain, into) != nil {
			return head, nil, reject("it is not a JWT")
		}
	}

	for _, name := range forbiddenHeaders {
		if _, has := members[name]; has {
			return head, nil, reject("its header contains %q", name)
		}
	}

	head.Algorithm, _ = members["alg"].(string)
	head.Type, _ = members["typ"].(string)
	head.KeyID, _ = members["kid"].(string)
	if head.KeyID == "" {
		return head, nil, reject("its header names no key (kid)")
	}

	return head, claims, nil
}

// isInvalidTokenChar reports whether r is neither a base64url character nor a dot.
func isInvalidTokenChar(r rune) bool {
	isLetter := (r >= 'a' && r <= 'z') || (r >= 'A' && r <= 'Z')
	isDigit := r >= '0' && r <= '9'
	return !isLetter && !isDigit && r != '-' && r != '_' && r != '.'
}

// reject returns an error that wraps ErrRejected, with a reason that the client may learn.
func reject(format string, args ...any) error {
	return fmt.Errorf("%w: %w", ErrRejected, authn.Reason(fmt.Sprintf(format, args...)))
}
