package token

import (
	"errors"
	"fmt"
	"maps"
	"testing"
)

func TestOnlyAccessTokensAreAccepted(t *testing.T) {
	op := newOpenID(t)
	const provider = `idp: {issuer: %s, audience: api, roles_claim: roles, roles: {a: a}, console: {client_id: console}}`
	v := verifierOf(t, fmt.Sprintf(provider, op.URL+"/"))
	withConsole := []string{"console", "api"}
	withApp := []string{"app", "api"}

	for name, tc := range map[string]struct {
		header, claims object
		accepted       bool
	}{
		"ID token of the console":    {claims: object{"aud": withConsole, "azp": "console"}},
		"ID token with a scope":      {claims: object{"aud": withConsole, "scope": "openid"}},
		"ID token of another client": {claims: object{"aud": withApp, "azp": "app", "client_id": "app"}},
		"ID token for the API alone": {claims: object{"azp": "app"}},
		"ID token of the API itself": {claims: object{"azp": "api", "client_id": "api"}},
		"ID token of Cognito":        {claims: object{"token_use": "id", "client_id": "app"}},
		"refresh token of PingAM":    {claims: object{"tokenName": "refresh_token", "scope": "x"}},
		"logout token":               {claims: object{"events": object{}, "client_id": "app"}},

		"user of the console":      {claims: object{"azp": "console", "scope": "x"}, accepted: true},
		"user of the API's client": {claims: object{"azp": "api", "scp": "use"}, accepted: true},
		"program in Entra ID":      {claims: object{"azp": "app", "azpacr": "1"}, accepted: true},
		"declared by a claim":      {claims: object{"aud": withApp, "azp": "app", "typ": "Bearer"}, accepted: true},
		"declared in the header": {
			header:   object{"typ": "at+jwt"},
			claims:   object{"aud": withConsole},
			accepted: true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			claims := object{"iss": op.URL + "/", "aud": "api", "sub": "u", "iat": now.Unix(), "exp": now.Unix() + 60}
			maps.Copy(claims, tc.claims)

			_, err := v.Verify(t.Context(), sign(t, "ES256", tc.header, claims))
			if tc.accepted && err != nil {
				t.Errorf("it is rejected: %v", err)
			}
			if !tc.accepted && !errors.Is(err, ErrRejected) {
				t.Errorf("want ErrRejected, got %v", err)
			}
		})
	}
}
