package authn

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
)

// rejectWith is a Verifier that rejects all tokens.
type rejectWith struct{ cause error }

func (r rejectWith) Verify(context.Context, secret.Text) (Caller, error) {
	return Caller{}, Reject("%w", r.cause)
}

func TestTheCallerLearnsOnlyTheReasonOfTheTokensIssuer(t *testing.T) {
	foreign := rejectWith{ErrUnknownIssuer}
	expired := rejectWith{Reason("it has expired")}
	locked := rejectWith{fmt.Errorf("the user %s is locked", "ada")}
	withManyRoles := func(*http.Request) (principal.Principal, error) {
		user := principal.Principal{Kind: principal.User, ID: "ada"}
		for i := range 200 {
			user.Roles = append(user.Roles, fmt.Sprint("group-", i))
		}

		return user, nil
	}

	for name, tc := range map[string]struct {
		cfg  Config
		want string
	}{
		"no issuer":         {Config{Verifiers: []Verifier{foreign, foreign}}, "issuer (iss) is not configured"},
		"the first issuer":  {Config{Verifiers: []Verifier{expired, foreign}}, "it has expired"},
		"the second issuer": {Config{Verifiers: []Verifier{foreign, expired}}, "it has expired"},
		"a private cause":   {Config{Verifiers: []Verifier{locked, foreign}}, "no reason"},
		"a custom login":    {Config{Login: withManyRoles}, "200 roles, and at most 16"},
	} {
		chain, err := New(tc.cfg)
		require.NoError(t, err, name)
		r := httptest.NewRequest(http.MethodGet, "/", nil)
		r.Header.Set("Authorization", "Bearer x")

		_, err = chain.Authenticate(t.Context(), r)
		assert.ErrorIs(t, err, ErrUnauthenticated, name)
		assert.Contains(t, Explain(err, "no reason"), tc.want, name)
	}
}
