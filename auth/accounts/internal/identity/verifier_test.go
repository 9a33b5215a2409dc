//go:build integration || full

package identity

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/access/authn"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
)

// verifier accepts "<user>" as the token of that user, who is a clerk and a customer.
type verifier struct{ err error }

func (v verifier) Caller(_ context.Context, t secret.Text) (authn.Caller, error) {
	return authn.Caller{
		Principal: principal.Principal{
			Kind:    principal.User,
			ID:      t.Reveal(),
			Session: "s-" + t.Reveal(),
			Roles:   []string{"clerk", "customer"},
		},
		Factors: []string{"password"},
	}, v.err
}

// provider accepts the tokens of another issuer, which begin with "idp-".
type provider struct{}

func (provider) Verify(_ context.Context, t secret.Text) (authn.Caller, error) {
	if !strings.HasPrefix(t.Reveal(), "idp-") {
		return authn.Caller{}, authn.Reject("it is not the provider's")
	}

	return authn.Caller{
		Principal: principal.Principal{Kind: principal.User, ID: t.Reveal(), Roles: []string{"clerk"}},
	}, nil
}

// sessions is a fake session store that contains only the session s-ada of the user ada.
type sessions struct {
	err   error
	roles []string
}

func (s sessions) Roles(_ context.Context, user, session string) ([]string, error) {
	if user != "ada" || session != "s-ada" {
		return nil, fmt.Errorf("unexpected user %s or session %s", user, session)
	}

	return s.roles, s.err
}

const operator = "a token of the operator"

func authenticate(t *testing.T, cfg authn.Config, headers ...string) (authn.Caller, error) {
	t.Helper()
	b, err := authn.New(cfg)
	if err != nil {
		t.Fatal(err)
	}

	r := httptest.NewRequest(http.MethodGet, "/?access_token=ada", nil)
	for _, h := range headers {
		r.Header.Add("Authorization", h)
	}

	return b.Authenticate(t.Context(), r)
}

// Exactly one bearer token identifies a user or the operator. The token of an account also needs a session that still
// has the token's roles.
func TestCallerIsAuthenticated(t *testing.T) {
	down := errors.New("10.0.0.8")
	for name, tc := range map[string]struct {
		verifier verifier
		sessions sessions
		headers  []string
		want     string
		err      error
	}{
		"a user": {
			headers: []string{"Bearer ada"},
			want:    "user:ada s-ada [clerk customer][password]",
		},
		"a user of a provider": {
			headers:  []string{"Bearer idp-1"},
			sessions: sessions{err: down},
			want:     "user:idp-1  [clerk][]",
		},
		"in whatever case": {
			headers: []string{"bEARER  ada "},
			want:    "user:ada s-ada [clerk customer][password]",
		},
		"the operator": {headers: []string{"Bearer " + operator}, want: "service:cli  [][]"},
		"the operator, while users are unsure": {
			headers:  []string{"Bearer " + operator},
			sessions: sessions{err: down},
			want:     "service:cli  [][]",
		},
		"nothing, and a token in the URL": {err: authn.ErrUnauthenticated},
		"no token":                        {headers: []string{"Bearer "}, err: authn.ErrUnauthenticated},
		"another scheme":                  {headers: []string{"Basic ada"}, err: authn.ErrUnauthenticated},
		"two headers": {
			headers: []string{"Bearer ada", "Bearer bea"},
			err:     authn.ErrUnauthenticated,
		},
		"rejected": {
			verifier: verifier{authn.ErrUnauthenticated},
			headers:  []string{"Bearer ada"},
			err:      authn.ErrUnauthenticated,
		},
		"no keys to verify with": {
			verifier: verifier{event.ErrUnavailable},
			headers:  []string{"Bearer ada"},
			err:      event.ErrUnavailable,
		},
		"the session has ended": {
			sessions: sessions{err: event.ErrNotFound},
			headers:  []string{"Bearer ada"},
			err:      authn.ErrUnauthenticated,
		},
		"more roles than the token contains": {
			sessions: sessions{roles: []string{"admin", "clerk", "customer"}},
			headers:  []string{"Bearer ada"},
			want:     "user:ada s-ada [clerk customer][password]",
		},
		"fewer roles than the token contains": {
			sessions: sessions{roles: []string{"customer"}},
			headers:  []string{"Bearer ada"},
			err:      authn.ErrUnauthenticated,
		},
		"the database is unavailable": {
			sessions: sessions{err: down},
			headers:  []string{"Bearer ada"},
			err:      event.ErrUnavailable,
		},
	} {
		if tc.sessions.roles == nil {
			tc.sessions.roles = []string{"clerk", "customer"}
		}

		c, err := authenticate(t, authn.Config{
			Verifiers: []authn.Verifier{provider{}, Verifier{Tokens: tc.verifier, Sessions: tc.sessions}},
			Operator:  secret.Of(operator),
			Service:   "cli",
		}, tc.headers...)
		if !errors.Is(err, tc.err) || tc.err == nil && err != nil {
			t.Errorf("%s: %v, want %v", name, err, tc.err)
		}

		if got := fmt.Sprintf("%s %s %v%s", c.Principal, c.Session, c.Roles,
			c.Factors); tc.err == nil && got != tc.want || tc.err != nil && c.Kind != principal.Anonymous {
			t.Errorf("%s: %s, want %s", name, got, tc.want)
		}

		if err != nil && strings.Contains(err.Error(), operator) {
			t.Errorf("%s: the token is in the error: %v", name, err)
		}
	}
}

func TestOtherTokensAreNotTheOperator(t *testing.T) {
	if c, err := authenticate(t, authn.Config{
		Verifiers: []authn.Verifier{
			provider{},
			Verifier{Tokens: verifier{authn.ErrUnauthenticated}, Sessions: sessions{}},
		},
	}, "Bearer  "); err == nil {
		t.Errorf("an empty token is %+v", c)
	}

	if c, err := authenticate(t, authn.Config{
		Operator: secret.Of(operator),
		Service:  "cli",
	}, "Bearer ada"); !errors.Is(err, authn.ErrUnauthenticated) {
		t.Errorf("got %+v, %v; want ErrUnauthenticated", c, err)
	}
}

func TestConfigIsChecked(t *testing.T) {
	for name, c := range map[string]authn.Config{
		"nobody":                    {},
		"a token that is too short": {Operator: secret.Of("operator"), Service: "cli"},
		"a token of nobody":         {Operator: secret.Of(operator)},
	} {
		if _, err := authn.New(c); !errors.Is(err, event.ErrConfig) {
			t.Errorf("%s: got %v, want ErrConfig", name, err)
		}
	}
}
