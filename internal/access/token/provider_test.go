package token

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/lestrrat-go/jwx/v4/jwa"
	"github.com/lestrrat-go/jwx/v4/jwk"
	"github.com/lestrrat-go/jwx/v4/jws"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
)

type object = map[string]any

// testKeys returns a key for each algorithm that providers sign with.
var testKeys = sync.OnceValue(func() map[string]crypto.Signer {
	r, err := rsa.GenerateKey(rand.Reader, 2048)
	e, err2 := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	_, d, err3 := ed25519.GenerateKey(rand.Reader)
	if err := errors.Join(err, err2, err3); err != nil {
		panic(err)
	}

	return map[string]crypto.Signer{"RS256": r, "PS256": r, "ES256": e, "EdDSA": d}
})

// openID is a provider that publishes its keys; the ID of each is its algorithm.
type openID struct {
	*httptest.Server
	metadata object // replaces members of its discovery document
}

func newOpenID(t *testing.T) *openID {
	p := &openID{}
	p.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var doc any = object{"keys": publicKeys(t)}
		if of, ok := strings.CutSuffix(r.URL.Path, "/.well-known/openid-configuration"); ok {
			if of == "" || of == "/72f9" { // Auth0 and Entra ID end their issuers with a slash
				of += "/"
			}

			about := object{"issuer": p.URL + of, "jwks_uri": p.URL + "/keys"}
			maps.Copy(about, p.metadata)
			doc = about
		}

		_ = json.NewEncoder(w).Encode(doc)
	}))
	t.Cleanup(p.Close)
	return p
}

// publicKeys returns the signing keys as Entra ID lists them, without alg. It adds keys for encryption, and a key of an
// unknown type.
func publicKeys(t *testing.T) []any {
	out := []any{object{"kty": "XYZ", "kid": "new"}}
	for _, alg := range []string{"RS256", "ES256", "EdDSA"} {
		for _, use := range []string{"sig", "enc"} {
			key, err := jwk.Import[jwk.Key](testKeys()[alg].Public())
			if err == nil {
				err = errors.Join(key.Set("kid", use+alg), key.Set("use", use))
			}
			if err != nil {
				t.Error(err)
			}

			out = append(out, key)
		}
	}

	return out
}

// sign signs claims with the key for alg. The header contains alg, kid and the members of h.
func sign(t *testing.T, alg string, h, claims object) secret.Text {
	t.Helper()
	headers := jws.NewHeaders()
	for name, value := range h {
		if err := headers.Set(name, value); err != nil {
			t.Fatal(err)
		}
	}

	if !headers.Has("kid") {
		_ = headers.Set("kid", "sig"+strings.Replace(alg, "PS", "RS", 1))
	}

	body, err := json.Marshal(claims)
	if err != nil {
		t.Fatal(err)
	}

	a, _ := jwa.LookupSignatureAlgorithm(alg)
	signed, err := jws.Sign(body, jws.WithKey(a, testKeys()[alg], jws.WithProtectedHeaders(headers)))
	if err != nil {
		t.Fatal(err)
	}

	return secret.Of(string(signed))
}

// providers reads a file as docs/guides/oidc.md describes it.
func providers(t *testing.T, text string) ([]*Provider, error) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "providers.yaml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}

	return ReadProviders(path)
}

func verifierOf(t *testing.T, text string) *Verifier {
	t.Helper()
	ps, err := providers(t, text)
	if err != nil {
		t.Fatal(err)
	}

	v, err := NewVerifier(VerifierConfig{Providers: ps, Now: func() time.Time { return now }})
	if err != nil {
		t.Fatal(err)
	}

	return v
}

func with(claims object, changes ...any) object {
	out := maps.Clone(claims)
	for i := 0; i+1 < len(changes); i += 2 {
		out[changes[i].(string)] = changes[i+1]
		if changes[i+1] == nil {
			delete(out, changes[i].(string))
		}
	}

	return out
}

// For each provider, the default access tokens of a user and of a machine are accepted. The ID token of the same login
// is rejected.
func TestTokensOfProviders(t *testing.T) {
	op := newOpenID(t)
	iat := now.Unix()
	for name, tc := range map[string]struct {
		config, issuer  string
		header          object
		user, machine   object
		id              object
		subject         string
		roles, machines []string
	}{
		"Keycloak": {
			config: `{issuer: %s, audience: shop-api, roles_claim: realm_access.roles, roles: {shop-clerk: clerk, default-roles-shop: customer}}`,
			issuer: op.URL + "/realms/shop", header: object{"typ": "JWT"}, subject: "5f0e",
			user: object{
				"exp":             iat + 300,
				"iat":             iat,
				"auth_time":       iat - 1,
				"jti":             "onrtac:1b1f",
				"aud":             []string{"shop-api", "account"},
				"sub":             "5f0e",
				"typ":             "Bearer",
				"azp":             "shop-web",
				"sid":             "a0",
				"acr":             "1",
				"allowed-origins": []string{"/*"},
				"realm_access": object{
					"roles": []string{"default-roles-shop", "offline_access", "shop-clerk", "admin"},
				},
				"resource_access":    object{"account": object{"roles": []string{"manage-account"}}},
				"scope":              "openid profile email",
				"email":              "a@b.example",
				"preferred_username": "ada",
			},
			machine: object{
				"exp":          iat + 300,
				"iat":          iat,
				"jti":          "trrtcc:2c",
				"aud":          "shop-api",
				"sub":          "9c1d",
				"typ":          "Bearer",
				"azp":          "import",
				"acr":          "1",
				"realm_access": object{"roles": []string{"service", "shop-clerk"}},
				"scope":        "profile email",
				"clientHost":   "10.0.0.1",
				"client_id":    "import",
			},
			id: object{
				"exp":          iat + 300,
				"iat":          iat,
				"jti":          "x",
				"aud":          "shop-api",
				"sub":          "5f0e",
				"typ":          "ID",
				"azp":          "shop-api",
				"sid":          "a0",
				"at_hash":      "h",
				"realm_access": object{"roles": []string{"shop-clerk"}},
			},
			roles: []string{"clerk", "customer"}, machines: []string{"clerk"},
		},
		"Entra ID": { // version 1, the default of a new registration
			config:  `{issuer: %s, audience: "api://6e74", roles_claim: roles, roles: {Shop.Clerk: clerk}}`,
			issuer:  op.URL + "/72f9/",
			header:  object{"typ": "JWT", "x5t": "i6lGk3FZzxRcUb2C3nEQ7syHJlY"},
			subject: "AAAA",
			user: object{
				"aud":         "api://6e74",
				"iat":         iat,
				"nbf":         iat,
				"exp":         iat + 5400,
				"acr":         "1",
				"aio":         "E2",
				"amr":         []string{"pwd"},
				"appid":       "f6a1",
				"appidacr":    "0",
				"ipaddr":      "192.0.2.1",
				"name":        "Ada",
				"oid":         "690",
				"rh":          "I",
				"roles":       []string{"Shop.Clerk", "admin"},
				"scp":         "orders",
				"sub":         "AAAA",
				"tid":         "72f9",
				"unique_name": "a@b.example",
				"upn":         "a@b.example",
				"uti":         "fq",
				"ver":         "1.0",
			},
			machine: object{
				"aud":      "api://6e74",
				"iat":      iat,
				"nbf":      iat,
				"exp":      iat + 3600,
				"aio":      "E2",
				"appid":    "f6a1",
				"appidacr": "1",
				"idp":      "x",
				"oid":      "7",
				"roles":    []string{"Shop.Clerk"},
				"sub":      "7",
				"tid":      "72f9",
				"ver":      "1.0",
			},
			id: object{
				"aud":   "api://6e74",
				"iat":   iat,
				"nbf":   iat,
				"exp":   iat + 3600,
				"amr":   []string{"pwd"},
				"name":  "Ada",
				"oid":   "690",
				"roles": []string{"Shop.Clerk"},
				"sub":   "AAAA",
				"tid":   "72f9",
				"ver":   "1.0",
			},
			roles:    []string{"clerk"},
			machines: []string{"clerk"},
		},
		"Auth0": {
			config: `{issuer: %s, audience: "https://api.shop.example", roles_claim: "https://shop.example/roles", roles: {clerk: clerk}}`,
			issuer: op.URL + "/", header: object{"typ": "JWT"}, subject: "auth0|64ab",
			user: object{
				"https://shop.example/roles": []string{"clerk", "service"},
				"sub":                        "auth0|64ab",
				"aud":                        []string{"https://api.shop.example", op.URL + "/userinfo"},
				"iat":                        iat,
				"exp":                        iat + 86400,
				"scope":                      "openid profile",
				"azp":                        "kQ",
			},
			machine: object{
				"sub": "kQ@clients",
				"aud": "https://api.shop.example",
				"iat": iat,
				"exp": iat + 86400,
				"gty": "client-credentials",
				"azp": "kQ",
			},
			id: object{
				"https://shop.example/roles": []string{"clerk"},
				"nickname":                   "ada",
				"name":                       "Ada",
				"aud":                        "https://api.shop.example",
				"iat":                        iat,
				"exp":                        iat + 36000,
				"sub":                        "auth0|64ab",
				"sid":                        "s",
				"nonce":                      "n",
			},
			roles: []string{"clerk"},
		},
		"Okta": {
			config: `{issuer: %s, audience: "api://default", roles_claim: groups, roles: {Shop Clerks: clerk}}`,
			issuer: op.URL + "/oauth2/default", header: object{}, subject: "ada@shop.example",
			user: object{
				"ver":       1,
				"jti":       "AT.0mP4",
				"aud":       "api://default",
				"iat":       iat,
				"exp":       iat + 3600,
				"cid":       "nmdP",
				"uid":       "00uid4",
				"scp":       []string{"openid"},
				"auth_time": iat,
				"sub":       "ada@shop.example",
				"groups":    []string{"Everyone", "Shop Clerks"},
			},
			machine: object{
				"ver": 1,
				"jti": "AT.1",
				"aud": "api://default",
				"iat": iat,
				"exp": iat + 3600,
				"cid": "nmdP",
				"scp": []string{"orders"},
				"sub": "nmdP",
			},
			id: object{
				"ver":       1,
				"jti":       "ID.4e",
				"aud":       "api://default",
				"iat":       iat,
				"exp":       iat + 3600,
				"sub":       "00uid4",
				"amr":       []string{"pwd"},
				"idp":       "00o",
				"auth_time": iat,
				"at_hash":   "p",
				"groups":    []string{"Shop Clerks"},
			},
			roles: []string{"clerk"},
		},
	} {
		v := verifierOf(t, "idp: "+fmt.Sprintf(tc.config, tc.issuer))
		check := func(who string, claims object, subject string, roles []string) Claims {
			t.Helper()
			c, err := v.Verify(t.Context(), sign(t, "RS256", tc.header, with(claims, "iss", tc.issuer)))
			want := Claims{
				Subject:  "idp-",
				Issuer:   tc.issuer,
				Roles:    roles,
				IssuedAt: now,
				Expires:  c.Expires,
				ID:       c.ID,
			}
			if id := c.Subject; len(id) != 30 || strings.ContainsAny(id, "@|") || event.CheckStreamID(id) != nil {
				t.Errorf("%s: %s: the user's ID is %q", name, who, id)
			}

			want.Subject = c.Subject
			if diff := cmp.Diff(want, c); err != nil || diff != "" {
				t.Errorf("%s: %s: error %v, claims (-want +got):\n%s", name, who, err, diff)
			}

			return c
		}
		user := check("a user", tc.user, tc.subject, tc.roles)
		machine := check("a machine", tc.machine, "", tc.machines)
		if user.Subject == machine.Subject {
			t.Errorf("%s: two subjects have the ID %s", name, user.Subject)
		}

		if c, err := v.Verify(t.Context(),
			sign(t, "RS256", tc.header, with(tc.id, "iss", tc.issuer))); !errors.Is(err, ErrRejected) ||
			!strings.Contains(fmt.Sprint(err), "ID token") {
			t.Errorf("%s: its ID token is %+v, %v", name, c, err)
		}
	}
}

const someProvider = `{issuer: %s, audience: api, roles_claim: roles, roles: {clerk: clerk}}`

// A key verifies only the algorithms of its type, whatever the token's header contains. A key that the token contains
// or links to is never used.
func TestAlgorithmsOfProviders(t *testing.T) {
	op := newOpenID(t)
	v := verifierOf(t, "idp: "+fmt.Sprintf(someProvider, op.URL+"/"))
	claims := object{
		"iss":   op.URL + "/",
		"aud":   "api",
		"sub":   "u",
		"iat":   now.Unix(),
		"exp":   now.Unix() + 60,
		"scope": "x",
		"roles": "clerk",
	}
	algs := slices.Sorted(maps.Keys(testKeys()))
	for _, alg := range algs {
		if c, err := v.Verify(t.Context(), sign(t, alg, nil, claims)); err != nil ||
			!slices.Equal(c.Roles, []string{"clerk"}) {
			t.Errorf("%s: got the roles %v, %v; want clerk", alg, c.Roles, err)
		}

		for _, other := range []string{"RS256", "ES256", "EdDSA"} {
			if id := "sig" + other; id != "sig"+strings.Replace(alg, "PS", "RS", 1) {
				if _, err := v.Verify(t.Context(), sign(t, alg, object{"kid": id}, claims)); !errors.Is(err,
					ErrRejected) {
					t.Errorf("%s with the key for %s: %v", alg, other, err)
				}
			}
		}

		if _, err := v.Verify(t.Context(), sign(t, alg, object{"kid": "enc" + alg}, claims)); !errors.Is(err,
			ErrRejected) {
			t.Errorf("%s with a key for encryption: %v", alg, err)
		}
	}

	public, err := jwk.Import[jwk.Key](testKeys()["RS256"].Public())
	if err != nil {
		t.Fatal(err)
	}

	for name, value := range (object{
		"jwk":  public,
		"jku":  op.URL + "/keys",
		"x5u":  "https://attacker.example/",
		"crit": []string{"exp"},
	}) {
		if _, err := v.Verify(t.Context(),
			sign(t, "RS256", object{name: value}, claims)); !errors.Is(err, ErrRejected) ||
			!strings.Contains(err.Error(), name) {
			t.Errorf("header %s: got %v, want ErrRejected that names the header", name, err)
		}
	}

	for name, value := range (object{"x5t": "abc", "pi.atm": "1"}) {
		if _, err := v.Verify(t.Context(), sign(t, "RS256", object{name: value}, claims)); err != nil {
			t.Errorf("%s is not ignored: %v", name, err)
		}
	}
}

// Some providers send a single role as a string instead of a list. The string is not split, because names of groups can
// contain spaces. Only scopes are separated by spaces.
func TestNamesOfRoles(t *testing.T) {
	op := newOpenID(t)
	for _, tc := range []struct {
		claim string
		value any
		want  []string
	}{
		{"roles", "clerk", []string{"clerk"}},
		{"roles", "former clerk", nil},
		{"roles", "Shop Admins", []string{"admin"}},
		{"roles", []any{"former clerk", 1, nil, "Shop Admins", []string{"clerk"}}, []string{"admin"}},
		{"roles", object{"clerk": true}, nil},
		{"scope", "openid clerk", []string{"clerk"}},
	} {
		v := verifierOf(t,
			fmt.Sprintf(
				`idp: {issuer: %s, audience: api, roles_claim: %s, roles: {clerk: clerk, Shop Admins: admin}}`,
				op.URL+"/", tc.claim))
		claims := object{
			"iss":   op.URL + "/",
			"aud":   "api",
			"sub":   "u",
			"iat":   now.Unix(),
			"exp":   now.Unix() + 60,
			"scope": "x",
		}
		if c, err := v.Verify(t.Context(), sign(t, "EdDSA", nil, with(claims, tc.claim, tc.value))); err != nil ||
			!slices.Equal(c.Roles, tc.want) {
			t.Errorf("%s %v: the roles are %v; %v", tc.claim, tc.value, c.Roles, err)
		}
	}
}

// Every rejection explains what is wrong, so that a provider can be set up from the log.
func TestReasonsForRejections(t *testing.T) {
	op, other := newOpenID(t), newOpenID(t)
	iss := op.URL + "/"
	v := verifierOf(t, "idp: "+fmt.Sprintf(someProvider, iss)+"\nother: "+fmt.Sprintf(someProvider, other.URL+"/"))
	good := object{
		"iss":   iss,
		"aud":   "api",
		"sub":   "u",
		"iat":   now.Unix(),
		"exp":   now.Unix() + 60,
		"scope": "x",
		"roles": []string{"clerk"},
	}
	for name, tc := range map[string]struct {
		header object
		claims object
		want   string
	}{
		"good":                   {nil, good, ""},
		"RFC 9068":               {object{"typ": "application/at+jwt"}, with(good, "scope", nil), ""},
		"an unknown issuer":      {nil, with(good, "iss", "https://login.example/"), "https://login.example/"},
		"without a slash":        {nil, with(good, "iss", op.URL), "is not configured"},
		"another audience":       {nil, with(good, "aud", []string{"account"}), `"account"`},
		"no audience":            {nil, with(good, "aud", nil), "aud"},
		"expired":                {nil, with(good, "exp", now.Unix()-60), "exp"},
		"without an end":         {nil, with(good, "exp", nil), "exp"},
		"without a beginning":    {nil, with(good, "iat", nil), "iat"},
		"valid for two days":     {nil, with(good, "exp", now.Unix()+172800), "max_lifetime"},
		"a managed identity":     {nil, with(good, "exp", now.Unix()+86700), ""},
		"with an empty subject":  {nil, with(good, "sub", ""), "sub"},
		"without a subject":      {nil, with(good, "sub", nil), "sub"},
		"an unknown key":         {object{"kid": "k9"}, good, `no key "k9"`},
		"for a logout":           {object{"typ": "logout+jwt"}, good, "logout+jwt"},
		"an ID token":            {nil, with(good, "scope", nil), "ID token"},
		"an ID token with scope": {nil, with(good, "nonce", "n"), "ID token"},
		"bound to a key":         {nil, with(good, "cnf", object{"jkt": "x"}), "bound to a key"},
	} {
		raw := sign(t, "ES256", tc.header, tc.claims)
		_, err := v.Verify(t.Context(), raw)
		if tc.want == "" && err != nil ||
			tc.want != "" && (!errors.Is(err, ErrRejected) || !strings.Contains(err.Error(), tc.want)) {
			t.Errorf("%s: got %v, want nil for a valid token and otherwise ErrRejected with the reason", name, err)
		}

		if err != nil && strings.Contains(err.Error(), raw.Reveal()[len(raw.Reveal())-20:]) {
			t.Errorf("%s: the token is quoted: %v", name, err)
		}
	}

	mine, err := v.Verify(t.Context(), sign(t, "ES256", nil, good))
	theirs, err2 := v.Verify(t.Context(), sign(t, "ES256", nil, with(good, "iss", other.URL+"/")))
	if err != nil || err2 != nil || mine.Subject[len("idp-"):] == theirs.Subject[len("other-"):] {
		t.Errorf("the same subject of two issuers is %s and %s; %v, %v", mine.Subject, theirs.Subject, err, err2)
	}
}

// A discovery document is not used if it names another issuer, is malformed, or has no secure URL for the keys.
func TestDiscovery(t *testing.T) {
	op := newOpenID(t)
	claims := object{
		"iss":   op.URL + "/",
		"aud":   "api",
		"sub":   "u",
		"iat":   now.Unix(),
		"exp":   now.Unix() + 60,
		"scope": "x",
	}
	for name, about := range map[string]object{
		"another issuer":  {"issuer": "https://other.example/"},
		"keys over http":  {"jwks_uri": "http://other.example/keys"},
		"no keys":         {"jwks_uri": ""},
		"not what it was": {"issuer": 1},
	} {
		op.metadata = about
		_, err := verifierOf(t, "idp: "+fmt.Sprintf(someProvider, op.URL+"/")).Verify(t.Context(),
			sign(t, "RS256", nil, claims))
		if !errors.Is(err, event.ErrUnavailable) {
			t.Errorf("%s: got %v, want ErrUnavailable", name, err)
		}
	}
}

func TestFileOfProviders(t *testing.T) {
	good := fmt.Sprintf(someProvider, "https://id.example")
	for text, want := range map[string]string{
		"":                                "no provider",
		"idp:":                            "required",
		"idp: " + good + "\nidp: " + good: "already defined",
		"Idp: " + good:                    "the name",
		"idp: {isuer: x}":                 "isuer",
		"idp: " + strings.Replace(good, "https", "http", 1):               "https",
		"idp: " + strings.Replace(good, "clerk}}", "the clerk}}", 1):      "the clerk",
		"idp: " + strings.Replace(good, "}}", "}, console: {}}", 1):       "client_id",
		"idp: " + strings.Replace(good, "}}", "}, max_lifetime: -1s}", 1): "max_lifetime",
	} {
		if _, err := providers(t, text); !errors.Is(err, event.ErrConfig) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want ErrConfig with the reason", text, err)
		}
	}

	twice, err := providers(t, "a: "+good+"\nb: "+good)
	if err == nil {
		_, err = NewVerifier(VerifierConfig{Providers: twice})
	}
	if !errors.Is(err, event.ErrConfig) {
		t.Errorf("two with the same issuer: %v", err)
	}
}

// The tenant claim must contain exactly one valid tenant.
func TestTenantClaim(t *testing.T) {
	op := newOpenID(t)
	v := verifierOf(t,
		fmt.Sprintf(`idp: {issuer: %s, audience: api, roles_claim: roles, roles: {a: a}, tenant_claim: org}`,
			op.URL+"/"))
	claims := object{
		"iss":   op.URL + "/",
		"aud":   "api",
		"sub":   "u",
		"iat":   now.Unix(),
		"exp":   now.Unix() + 60,
		"scope": "x",
	}
	for i, value := range []any{
		"acme",
		[]any{"acme"},
		nil, "", "*", "acme/x", 7,
		[]any{"acme", "other"},
		object{"acme": true},
	} {
		c, err := v.Verify(t.Context(), sign(t, "EdDSA", nil, with(claims, "org", value)))
		if valid := i < 2; valid != (err == nil) || valid && c.Tenant != "acme" {
			t.Errorf("%v: the tenant is %q; %v", value, c.Tenant, err)
		}
	}
}
