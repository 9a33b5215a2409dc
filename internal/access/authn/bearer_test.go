package authn

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
)

type rejectAll struct{}

func (rejectAll) Verify(context.Context, secret.Text) (Caller, error) {
	return Caller{}, Reject("expired")
}

func TestInvalidCredentialsAreNotMissingOnes(t *testing.T) {
	anonymous := func(*http.Request) (principal.Principal, error) { return principal.Principal{}, nil }
	rejecting := func(*http.Request) (principal.Principal, error) { return principal.Principal{}, errors.New("no") }

	for name, tc := range map[string]struct {
		header []string
		login  func(*http.Request) (principal.Principal, error)
		want   error
	}{
		"no header":                  {want: ErrNoCredentials},
		"empty header":               {header: []string{""}, want: ErrUnauthenticated},
		"another scheme":             {header: []string{"Basic eDp5"}, want: ErrUnauthenticated},
		"invalid token":              {header: []string{"Bearer x"}, want: ErrUnauthenticated},
		"anonymous login":            {login: anonymous},
		"rejecting login":            {login: rejecting, want: ErrUnauthenticated},
		"invalid token with a login": {header: []string{"Bearer x"}, login: anonymous, want: ErrUnauthenticated},
	} {
		t.Run(name, func(t *testing.T) {
			chain, err := New(Config{Verifiers: []Verifier{rejectAll{}}, Login: tc.login})
			if err != nil {
				t.Fatal(err)
			}

			r := httptest.NewRequest(http.MethodGet, "/", nil)
			r.Header["Authorization"] = tc.header

			_, err = chain.Authenticate(t.Context(), r)
			if !errors.Is(err, tc.want) || errors.Is(err, ErrNoCredentials) != errors.Is(tc.want, ErrNoCredentials) {
				t.Errorf("got %v, want %v", err, tc.want)
			}
		})
	}
}
