package token

import (
	"cmp"
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"slices"
	"time"

	"github.com/lestrrat-go/jwx/v4/jwa"
	"github.com/lestrrat-go/jwx/v4/jws"
	"github.com/lestrrat-go/jwx/v4/jwt"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
)

// IssuerConfig configures access tokens.
type IssuerConfig struct {
	// Issuer and Audience are the claims iss and aud, such as "https://shop.example". Both are required.
	Issuer, Audience string
	// Lifetime is how long a token is valid, in whole seconds. The default is 5 minutes, and the maximum is an hour.
	Lifetime time.Duration
	// Keys returns the current keys, like (*Folder).Keys. Required.
	Keys func() *KeySet
}

// Issuer creates access tokens. It is safe for concurrent use.
type Issuer struct{ cfg IssuerConfig }

// NewIssuer validates the configuration and returns an Issuer. Errors wrap event.ErrConfig.
func NewIssuer(cfg IssuerConfig) (*Issuer, error) {
	cfg.Lifetime = cmp.Or(cfg.Lifetime, Lifetime)

	switch {
	case cfg.Issuer == "" || cfg.Audience == "":
		return nil, fmt.Errorf("%w: access tokens need an issuer and an audience", event.ErrConfig)
	case cfg.Lifetime < time.Second || cfg.Lifetime > MaxLifetime:
		return nil, fmt.Errorf("%w: the lifetime of access tokens is %v; it must be 1s to %v",
			event.ErrConfig, cfg.Lifetime, MaxLifetime)
	case cfg.Keys == nil:
		return nil, fmt.Errorf("%w: access tokens need keys", event.ErrConfig)
	}

	return &Issuer{cfg}, nil
}

// Issue signs a token for a user and a session. The methods argument lists how the user logged in, and now is the start
// of the token's validity. Issue also returns the token's claims. Errors wrap event.ErrInvalid.
func (i *Issuer) Issue(subject, session string, roles, methods []string, now time.Time) (secret.Text, Claims, error) {
	var id [16]byte
	_, _ = rand.Read(id[:]) // never fails
	now = now.UTC().Truncate(time.Second)
	claims := Claims{
		ID:       base64.RawURLEncoding.EncodeToString(id[:]),
		Subject:  subject,
		Issuer:   i.cfg.Issuer,
		Session:  session,
		Roles:    slices.Compact(slices.Sorted(slices.Values(roles))),
		Methods:  methods,
		IssuedAt: now,
		Expires:  now.Add(i.cfg.Lifetime).Truncate(time.Second),
	}
	if err := claims.check(); err != nil {
		return secret.Text{}, Claims{}, fmt.Errorf("issue an access token: %w", err)
	}

	signed, err := i.sign(&claims)
	if err != nil {
		return secret.Text{}, Claims{}, fmt.Errorf("issue an access token: %w", err)
	}

	return secret.Of(string(signed)), claims, nil
}

// sign encodes the claims as a JWT, and signs it with the current signing key.
func (i *Issuer) sign(claims *Claims) ([]byte, error) {
	rolesClaim := claims.Roles
	if rolesClaim == nil {
		rolesClaim = []string{}
	}

	builder := jwt.NewBuilder().Issuer(claims.Issuer).Audience([]string{i.cfg.Audience}).Subject(claims.Subject).
		JwtID(claims.ID).
		IssuedAt(claims.IssuedAt).NotBefore(claims.IssuedAt).Expiration(claims.Expires).
		Claim(claimSession, claims.Session).Claim(claimRoles, rolesClaim)
	if len(claims.Methods) > 0 {
		builder = builder.Claim(claimMethods, claims.Methods)
	}

	token, err := builder.Build()
	if err != nil {
		return nil, err
	}

	keys := i.cfg.Keys()
	headers := jws.NewHeaders()
	if err := headers.Set(jws.TypeKey, mediaType); err != nil {
		return nil, err
	}

	if err := headers.Set(jws.KeyIDKey, keys.signer); err != nil {
		return nil, err
	}

	return jwt.Sign(token, jwt.WithKey(jwa.EdDSA(), keys.private.Reveal(), jws.WithProtectedHeaders(headers)))
}
