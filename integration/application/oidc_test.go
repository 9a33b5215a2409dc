//go:build integration || full

package application_test

import (
	"crypto/ed25519"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/tidwall/gjson"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/auth/accounts"
	"github.com/cqrsflow/cqrsflow/auth/oidc"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	"github.com/cqrsflow/cqrsflow/gateway"
	"github.com/cqrsflow/cqrsflow/internal/http/httpserver"
	"github.com/cqrsflow/cqrsflow/internal/testkit/livetest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

// provider is an OpenID Connect provider whose tokens list the groups of a user.
type provider struct {
	url string
	key ed25519.PrivateKey
}

func newProvider(t *testing.T) *provider {
	t.Helper()
	public, private, err := ed25519.GenerateKey(nil)
	require.NoError(t, err)

	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/keys" {
			fmt.Fprintf(w, `{"keys":[{"kty":"OKP","crv":"Ed25519","kid":"a","x":%q}]}`,
				base64.RawURLEncoding.EncodeToString(public))
			return
		}

		fmt.Fprintf(w, `{"issuer":"http://%s","jwks_uri":"http://%[1]s/keys"}`, r.Host)
	}))
	t.Cleanup(server.Close)
	return &provider{url: server.URL, key: private}
}

// part returns the feature that accepts the provider's tokens.
func (p *provider) part(t *testing.T) cqrsflow.Part {
	t.Helper()
	path := filepath.Join(t.TempDir(), "providers.yaml")
	text := fmt.Sprintf(`idp: {issuer: %q, audience: api, roles_claim: groups, roles: {clerks: clerk}}`, p.url)
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return oidc.Config{Providers: path}.Part()
}

// authorization returns the header for a clerk who is also in other groups. The changes replace claims.
func (p *provider) authorization(t *testing.T, otherGroups int, changes map[string]any) string {
	t.Helper()
	var groups []string
	for range otherGroups {
		groups = append(groups, uuid.NewString())
	}

	now := time.Now().Unix()
	claims := map[string]any{
		"iss": p.url, "aud": "api", "sub": "ada", "scope": "use", "iat": now, "exp": now + 3600,
		"groups": append(groups, "clerks"),
	}
	maps.Copy(claims, changes)
	payload, err := json.Marshal(claims)
	require.NoError(t, err)

	encode := base64.RawURLEncoding.EncodeToString
	signed := encode([]byte(`{"alg":"EdDSA","kid":"a"}`)) + "." + encode(payload)
	return "Bearer " + signed + "." + encode(ed25519.Sign(p.key, []byte(signed)))
}

// sendAuthorized sends a GET request, or a POST request if there is a body.
func sendAuthorized(t *testing.T, url, authorization, body string) (status int, responseBody string) {
	t.Helper()
	method := http.MethodGet
	if body != "" {
		method = http.MethodPost
	}

	request, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	require.NoError(t, err)
	request.Header.Set("Authorization", authorization)
	request.Header.Set("Content-Type", "application/json")
	request.Header.Set("Prefer", "wait=60")
	request.Close = true

	response, err := http.DefaultClient.Do(request)
	require.NoError(t, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	require.NoError(t, err)
	return response.StatusCode, string(text)
}

func TestTokensWithManyGroups(t *testing.T) {
	t.Parallel()
	testmode.RequireServers(t)

	idp := newProvider(t)
	for name, front := range map[string][]cqrsflow.Part{
		"behind the gateway": {accounts.Part(), gateway.Part()},
		"without a gateway":  nil,
	} {
		t.Run(name, func(t *testing.T) {
			app := runApp(t, cqrsflow.Config{}, append(front, idp.part(t),
				cqrsflow.Aggregate(order.Aggregate, cqrsflow.List()),
				cqrsflow.Policies(`@id("clerks") permit (principal in Role::"clerk", action, resource);`))...)
			require.NoError(t, app.Ready(t.Context()))
			url := servePublic(t, app)

			checkLargeTokensWork(t, idp, url)
			checkRejectionsAreExplained(t, idp, url)
		})
	}
}

func checkLargeTokensWork(t *testing.T, idp *provider, url string) {
	const place = `{"customer":"ada","lines":[{"sku":"x","quantity":1,"price":{"amount":"1.00","currency":"USD"}}]}`
	for _, groups := range []int{200, 600} {
		authorization := idp.authorization(t, groups, nil)
		require.Greater(t, len(authorization), 50*groups)

		status, body := sendAuthorized(t, url+"/v1/principal", authorization, "")
		require.Equal(t, http.StatusOK, status, body)
		assert.JSONEq(t, `["clerk"]`, gjson.Get(body, "roles").Raw)

		id := fmt.Sprint("o-", groups)
		live := livetest.Open(t, http.StatusOK, url+"/v1/orders", "Authorization: "+authorization)
		status, body = sendAuthorized(t, url+"/v1/orders/"+id+"/place", authorization, place)
		require.Less(t, status, http.StatusAccepted, body)
		live.Until(t, id)
	}
}

func checkRejectionsAreExplained(t *testing.T, idp *provider, url string) {
	with := func(changes map[string]any) string { return idp.authorization(t, 0, changes) }
	now := time.Now().Unix()
	overage := map[string]any{"groups": nil, "_claim_names": map[string]any{"groups": "src1"}}
	for want, authorization := range map[string]string{
		"bytes, and at most 32768 are allowed":   idp.authorization(t, 700, nil),
		"the user has too many groups":           with(overage),
		"it has expired":                         with(map[string]any{"iat": now - 600, "exp": now - 60}),
		"nbf or iat is in the future":            with(map[string]any{"nbf": now + 600}),
		"at most 25h0m0s is allowed":             with(map[string]any{"exp": now + 100_000}),
		`its audience is "account", not "api"`:   with(map[string]any{"aud": "account"}),
		"its issuer (iss) is not configured":     with(map[string]any{"iss": "https://other.example"}),
		"it is an ID token":                      with(map[string]any{"nonce": "n"}),
		"it is not a signed JWT":                 "Bearer opaque",
		"header must have the form Bearer TOKEN": strings.TrimPrefix(with(nil), "Bearer "),
	} {
		status, body := sendAuthorized(t, url+"/v1/orders", authorization, "")
		assert.Equal(t, http.StatusUnauthorized, status, want)
		assert.Contains(t, gjson.Get(body, "detail").String(), want)
	}

	forger := &provider{url: idp.url, key: newProvider(t).key}
	status, body := sendAuthorized(t, url+"/v1/orders", forger.authorization(t, 0, nil), "")
	assert.Equal(t, http.StatusUnauthorized, status, "a forged token")
	assert.NotContains(t, body, "is not accepted:", "a forged token gets no reason")

	status, body = sendAuthorized(t, url+"/v1/orders", idp.authorization(t, 2000, nil), "")
	assert.Equal(t, http.StatusRequestHeaderFieldsTooLarge, status)
	assert.Contains(t, body, "at most 65536 are allowed. Its largest field is Authorization.")
}

// servePublic serves the application with the server of the public port, which limits the size of headers.
func servePublic(t *testing.T, handler http.Handler) (url string) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	server, err := httpserver.New(httpserver.Config{Handler: handler, Listener: listener, Grace: time.Second})
	require.NoError(t, err)

	var running sync.WaitGroup
	running.Go(func() { assert.NoError(t, server.Run(t.Context())) })
	t.Cleanup(running.Wait)
	return "http://" + server.Addr()
}
