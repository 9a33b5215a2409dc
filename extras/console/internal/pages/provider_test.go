package pages_test

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/oauth2"

	"github.com/cqrsflow/cqrsflow/extras/console/internal/pages"
	"github.com/cqrsflow/cqrsflow/internal/access/token"
)

// idp is a provider of OpenID Connect: the part of it that the console uses.
type idp struct {
	*httptest.Server
	// tokenForm is the form of the last request for tokens, and revoked that of the last one to end some.
	tokenForm, revoked url.Values
	// challenge is that of the login in progress. rejected makes it reject requests to refresh tokens.
	challenge string
	rejected  bool
	issued    int
	access    string // follows the number of an access token
}

func newIDP(t *testing.T) *idp {
	p := &idp{}
	p.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		switch r.URL.Path {
		case "/.well-known/openid-configuration":
			fmt.Fprintf(
				w,
				`{"issuer":%q,"jwks_uri":"%[1]s/keys","authorization_endpoint":"%[1]s/login","token_endpoint":"%[1]s/token","end_session_endpoint":"%[1]s/logout","revocation_endpoint":"%[1]s/revoke"}`, p.URL)
		case "/keys":
			fmt.Fprint(
				w,
				`{"keys":[{"kty":"OKP","crv":"Ed25519","kid":"a","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}]}`)
		case "/revoke":
			_ = r.ParseForm()
			p.revoked = r.PostForm
		case "/token":
			_ = r.ParseForm()
			p.tokenForm = r.PostForm
			code := r.PostForm.Get("grant_type") == "authorization_code"
			if p.rejected || code && oauth2.S256ChallengeFromVerifier(r.PostForm.Get("code_verifier")) != p.challenge {
				w.WriteHeader(http.StatusBadRequest)
				fmt.Fprint(w, `{"error":"invalid_grant"}`)
				return
			}

			p.issued++
			claims := base64.RawURLEncoding.EncodeToString([]byte(`{"name":"Ada <b>"}`))
			_ = json.NewEncoder(w).Encode(map[string]any{
				"access_token":  fmt.Sprintf("at%d%s", p.issued, p.access),
				"refresh_token": fmt.Sprintf("idp-rt%d", p.issued),
				"token_type":    "Bearer",
				"expires_in":    300,
				"id_token":      "x." + claims + ".y",
			})
		}
	}))
	t.Cleanup(p.Close)
	return p
}

func withIDP(t *testing.T) (*idp, *fixture) {
	t.Helper()
	p := newIDP(t)
	file := filepath.Join(t.TempDir(), "providers.yaml")
	text := fmt.Sprintf(
		`idp: {issuer: %q, audience: api, roles_claim: roles, roles: {clerk: clerk}, console: {client_id: web}}`, p.URL)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}

	providers, err := token.ReadProviders(file)
	if err != nil {
		t.Fatal(err)
	}

	b := newFixture(t, func(c *pages.Config) { c.Providers, c.WithoutAccounts = providers, true })
	b.api.responses["/v1/principal"] = `{"kind":"user","id":"idp-1","roles":["clerk"]}`
	b.api.responses["/v1/experiments"] = `{"items":[]}`
	return p, b
}

// begin begins a login, and returns the parameters that the provider receives.
func (p *idp) begin(t *testing.T, b *fixture, next string) url.Values {
	t.Helper()
	page := b.get("/console/with/idp?next=" + url.QueryEscape(next))
	to, err := url.Parse(page.to())
	if err != nil || page.status != 303 || !strings.HasPrefix(page.to(), p.URL+"/login?") {
		t.Fatalf("a login begins with %+v", page)
	}

	p.challenge = to.Query().Get("code_challenge")
	return to.Query()
}

func TestLoginWithAProvider(t *testing.T) {
	p, b := withIDP(t)
	p.access = strings.Repeat("x", 6000) // longer than a cookie can be
	if page := b.get(
		"/console/login?next=/console/experiments"); !strings.Contains(page.body,
		"/console/with/idp?next=%2fconsole%2fexperiments") || strings.Contains(page.body, "password") {
		t.Errorf("the login page is %s", page.body)
	}

	q := p.begin(t, b, "/console/experiments")
	if q.Get("response_type") != "code" || q.Get("client_id") != "web" || q.Get("scope") != "openid" ||
		q.Get("audience") != "api" || q.Get("code_challenge_method") != "S256" ||
		q.Get("redirect_uri") != "https://example.com/console/with/idp" {
		t.Errorf("the provider received %v", q)
	}

	if c := b.cookies["__Host-cqrsflow-login"]; c == nil || !c.HttpOnly || !c.Secure ||
		c.SameSite != http.SameSiteLaxMode || strings.Contains(c.Value, q.Get("state")) {
		t.Errorf("the login is in %+v", c)
	}

	page := b.get("/console/with/idp?code=c&state=" + q.Get("state"))
	to := strings.TrimPrefix(page.header.Get("Refresh"), "0; url=")
	if page.status != 200 || p.tokenForm.Get("code") != "c" || b.cookies["__Host-cqrsflow-login"] != nil ||
		strings.Contains(page.body, "<b>") {
		t.Fatalf("after the login: %+v; the provider received %v", page, p.tokenForm)
	}

	for name, c := range b.cookies {
		if len(name)+len(c.Value) > 4000 || c.SameSite != http.SameSiteStrictMode {
			t.Errorf("browsers ignore the cookie %s of %d bytes", name, len(c.Value))
		}
	}

	if page := b.get(to); page.to() != "/console/experiments" {
		t.Errorf("%q leads to %+v", to, page)
	}

	if page := b.get("/console/experiments"); page.status != 200 || !strings.Contains(page.body, "Ada &lt;b&gt;") ||
		strings.Contains(page.body, "/console/account") {
		t.Errorf("the page of a user of the provider: %+v", page)
	}

	// The provider's link brings no cookie of the previous session, which may have had more parts.
	p.access = ""
	before := b.cookies
	b.cookies = map[string]*http.Cookie{}
	b.get("/console/with/idp?code=c&state=" + p.begin(t, b, "").Get("state"))
	maps.Copy(before, b.cookies)
	b.cookies = before
	if len(b.cookies) < 2 || b.get("/console/experiments").status != 200 {
		t.Errorf("a shorter session after a longer one, in %d cookies, does not count", len(b.cookies))
	}

	b.now = b.now.Add(5 * time.Minute)
	if page := b.get("/console/experiments"); page.status != 200 || p.tokenForm.Get("grant_type") != "refresh_token" ||
		p.tokenForm.Get("refresh_token") != "idp-rt2" || len(b.cookies) != 1 {
		t.Errorf("expired tokens are not replaced: %d, %v, %d cookies", page.status, p.tokenForm, len(b.cookies))
	}

	p.rejected, b.now = true, b.now.Add(5*time.Minute)
	if page := b.get("/console/experiments"); !strings.Contains(page.to(), "why=ended") || len(b.cookies) != 0 {
		t.Errorf("the provider has ended the session: %+v", page)
	}
}

// The cookies of the largest tokens leave room for other headers within the server's limit of 64 KiB.
func TestLoginWithLargeTokens(t *testing.T) {
	p, b := withIDP(t)
	p.access = strings.Repeat("x", 33_000)
	page := b.get("/console/with/idp?code=c&state=" + p.begin(t, b, "").Get("state"))
	expectPage(t, b.get(page.to()), http.StatusOK, "token is too large")

	p.access = strings.Repeat("x", 32_000)
	b.get("/console/with/idp?code=c&state=" + p.begin(t, b, "").Get("state"))
	expectPage(t, b.get("/console/experiments"), http.StatusOK, "Ada")

	size := 0
	for name, cookie := range b.cookies {
		size += len(name) + len(cookie.Value)
	}

	if size > 48<<10 {
		t.Errorf("the cookies have %d bytes, want at most 48 KiB", size)
	}
}

// A copy of the cookie does not outlive the logout.
func TestLogoutFromAProvider(t *testing.T) {
	p, b := withIDP(t)
	b.get("/console/with/idp?code=c&state=" + p.begin(t, b, "").Get("state"))
	page := b.get(b.post("/console/logout", nil).to())
	if len(b.cookies) != 0 || !strings.Contains(page.body, p.URL+"/logout?client_id=web") {
		t.Errorf("%+v %v", page, b.cookies)
	}
	if p.revoked.Get("token") != "idp-rt1" || p.revoked.Get("client_id") != "web" {
		t.Errorf("the provider was requested to revoke %v", p.revoked)
	}
}

func TestLogoutSaysThatTheProviderHasKeptTheSession(t *testing.T) {
	p, b := withIDP(t)
	b.get("/console/with/idp?code=c&state=" + p.begin(t, b, "").Get("state"))
	p.Close()

	page := b.get(b.post("/console/logout", nil).to())

	expectPage(t, page, http.StatusOK, "your provider has not ended the session")
}

// A login ends only in the browser where it was begun, with the provider that it was begun with, and once.
func TestForgedLogins(t *testing.T) {
	p, b := withIDP(t)
	state := p.begin(t, b, "").Get("state")
	mine := b.cookies["__Host-cqrsflow-login"]
	for name, tc := range map[string]struct {
		cookie *http.Cookie
		query  string
		why    string
	}{
		"another browser": {nil, "code=c&state=" + state, "late"},
		"another state":   {mine, "code=c&state=x", "late"},
		"an empty state":  {mine, "code=c&state=", "late"},
		"no cookie":       {nil, "code=c&state=", "late"},
		"refused":         {mine, "error=access_denied&state=" + state, "refused"},
	} {
		b.cookies = map[string]*http.Cookie{}
		if tc.cookie != nil {
			b.cookies[tc.cookie.Name] = tc.cookie
		}

		if page := b.get("/console/with/idp?" + tc.query); !strings.Contains(page.to(), "why="+tc.why) ||
			len(b.cookies) != 0 || p.issued != 0 {
			t.Errorf("%s: %+v, %d tokens", name, page, p.issued)
		}
	}

	b.cookies[mine.Name] = mine
	p.challenge = "of another login"
	if page := b.get("/console/with/idp?code=c&state=" + state); !strings.Contains(page.to(), "why=refused") {
		t.Errorf("a code of another login: %+v", page)
	}

	b.cookies[mine.Name], p.challenge = mine, ""
	if page := b.get("/console/with/other"); page.status != 404 {
		t.Errorf("an unknown provider: %+v", page)
	}
}
