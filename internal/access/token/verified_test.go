package token

import (
	"context"
	"crypto"
	"crypto/sha256"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
)

// changingSource is a Source with one key, or with an error.
type changingSource struct {
	key crypto.PublicKey
	err error
}

func (s *changingSource) Key(context.Context, string) (crypto.PublicKey, error) { return s.key, s.err }

// acceptedToken is a token that a verifier has accepted once, with everything that may change afterwards.
type acceptedToken struct {
	verifier *Verifier
	token    secret.Text
	keys     changingSource
	clock    clock
}

func acceptToken(t *testing.T) *acceptedToken {
	t.Helper()
	f := newFixture(t)
	a := &acceptedToken{token: f.issue(t), keys: changingSource{key: f.key.Public()}}
	var err error
	a.verifier, err = NewVerifier(VerifierConfig{Issuer: issuer, Audience: audience, Keys: &a.keys, Now: a.clock.now})
	require.NoError(t, err)
	_, err = a.verifier.Verify(t.Context(), a.token)
	require.NoError(t, err)
	return a
}

func TestAnAcceptedTokenIsCheckedAgain(t *testing.T) {
	otherKey := newKey(t).Public()
	otherToken := newFixture(t).issue(t).Reveal()
	signatureAt := func(token string) int { return strings.LastIndex(token, ".") }
	for name, tc := range map[string]struct {
		change func(*acceptedToken)
		want   error
	}{
		"nothing changes":       {func(*acceptedToken) {}, nil},
		"within the leeway":     {func(a *acceptedToken) { a.clock.forward(Lifetime + leeway/2) }, nil},
		"it expires":            {func(a *acceptedToken) { a.clock.forward(Lifetime + 2*leeway) }, ErrRejected},
		"the clock is set back": {func(a *acceptedToken) { a.clock.forward(-2 * leeway) }, ErrRejected},
		"its key is removed":    {func(a *acceptedToken) { a.keys.err = event.ErrNotFound }, ErrRejected},
		"its key is replaced":   {func(a *acceptedToken) { a.keys.key = otherKey }, ErrRejected},
		"no keys are available": {func(a *acceptedToken) { a.keys.err = event.ErrUnavailable }, event.ErrUnavailable},
		"another signature": {func(a *acceptedToken) {
			token := a.token.Reveal()
			a.token = secret.Of(token[:signatureAt(token)] + otherToken[signatureAt(otherToken):])
		}, ErrRejected},
		"other claims": {func(a *acceptedToken) {
			token := a.token.Reveal()
			a.token = secret.Of(otherToken[:signatureAt(otherToken)] + token[signatureAt(token):])
		}, ErrRejected},
	} {
		t.Run(name, func(t *testing.T) {
			a := acceptToken(t)
			tc.change(a)
			_, err := a.verifier.Verify(t.Context(), a.token)
			assert.ErrorIs(t, err, tc.want)
		})
	}
}

func TestAnAcceptedTokenIsNotParsedAgain(t *testing.T) {
	a := acceptToken(t)
	allocations := testing.AllocsPerRun(10, func() { _, _ = a.verifier.Verify(t.Context(), a.token) })
	assert.Less(t, allocations, 10.0, "allocations of one verification")
}

func TestCallersCannotChangeTheClaimsOfLaterRequests(t *testing.T) {
	f := newFixture(t)
	token := f.issue(t)
	for range 3 {
		claims, err := f.verifier.Verify(t.Context(), token)
		require.NoError(t, err)
		require.Equal(t, []string{"auditor", "clerk"}, claims.Roles)
		claims.Roles[0] = "admin"
	}
}

func TestVerifiedTokensAreBounded(t *testing.T) {
	cache := newVerifiedTokens()
	for i := range maxVerifiedTokens + 10 {
		cache.Add(sha256.Sum256([]byte(strconv.Itoa(i))), &verifiedToken{})
	}

	assert.Equal(t, maxVerifiedTokens, cache.Len())
}
