package pages_test

import (
	"encoding/base64"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/extras/console/internal/pages"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
)

// OWASP ASVS 5.0, 3.3.1 to 3.3.4: the session is in a cookie that only the console can read, and that only its own
// pages send.
func TestASVS_3_3_1_SessionCookie(t *testing.T) {
	b := newFixture(t)
	p := b.post("/console/login", url.Values{
		"email":    {"ada@example.org"},
		"password": {"right"},
		"next":     {"/console/lists/order?q=x"},
	})
	c := b.cookies[sessionCookie]
	if p.status != 303 || c == nil || !c.Secure || !c.HttpOnly || c.SameSite != http.SameSiteStrictMode ||
		c.Path != "/" || c.Domain != "" || c.MaxAge != 0 {
		t.Fatalf("%d %+v", p.status, c)
	}

	_, sealed, _ := strings.Cut(c.Value, ".")
	inside, err := base64.RawURLEncoding.DecodeString(sealed)
	if err != nil || strings.Contains(string(inside), `"at1"`) || strings.Contains(string(inside), `"rt1"`) ||
		strings.Contains(p.body+p.to(), "rt1") {
		t.Errorf("the tokens can be read: %s", c.Value)
	}

	if p := b.get(p.to()); p.to() != "/console/lists/order?q=x" {
		t.Errorf("after the login the page is %+v", p)
	}

	if p := b.get("/console/account"); p.status == 303 {
		t.Errorf("a user who has logged in is sent to %s", p.to())
	}

	// Another process with the same keys continues the session. With other keys, or a changed cookie, nobody is logged
	// in.
	other := newFixture(t)
	other.cookies[sessionCookie] = c
	if p := other.get("/console/account"); p.status == 303 {
		t.Errorf("another console sends to %s", p.to())
	}

	stranger := newFixture(t, func(c *pages.Config) { c.Keys = secret.Generate("a") })
	stranger.cookies[sessionCookie] = c
	changed := *c
	letter, middle := "A", len(c.Value)/2
	if c.Value[middle] == 'A' {
		letter = "B"
	}

	changed.Value = c.Value[:middle] + letter + c.Value[middle+1:]
	for name, b := range map[string]*fixture{
		"other keys":       stranger,
		"a changed cookie": func() *fixture { b := newFixture(t); b.cookies[sessionCookie] = &changed; return b }(),
	} {
		if p := b.get("/console/account"); !strings.HasPrefix(p.to(), "/console/login") {
			t.Errorf("%s: %d %s", name, p.status, p.to())
		}
	}
}

func TestSecondFactor(t *testing.T) {
	b := newFixture(t)
	b.api.mfa = true
	p := b.post("/console/login", url.Values{
		"email":    {"ada@example.org"},
		"password": {"right"},
		"next":     {"/console/sales"},
	})
	if !strings.HasPrefix(p.to(), "/console/login/code?") {
		t.Fatalf("after the password: %+v", p)
	}

	if p := b.get("/console/account"); !strings.HasPrefix(p.to(), "/console/login") {
		t.Errorf("one of two factors is enough: %+v", p)
	}

	if p := b.post("/console/login/code", url.Values{"code": {"000000"}}); p.status != 401 ||
		!strings.Contains(p.body, "What is wrong.") {
		t.Errorf("a wrong code: %d %s", p.status, p.body)
	}

	p = b.post("/console/login/code", url.Values{"code": {"123456"}, "next": {"/console/sales"}})
	p = b.get(p.to())
	if p.to() != "/console/sales" {
		t.Errorf("after both factors: %+v", p)
	}
}

// An access token that has expired, or that the API rejects, is replaced once. A session that has ended at the API ends
// here, too.
func TestTokensAreRefreshed(t *testing.T) {
	b := newFixture(t)
	b.login()
	b.now = b.now.Add(5 * time.Minute)
	p := b.get("/console/account")
	requests := b.api.paths()
	// the fake API has no list of sessions
	if p.status != 404 || requests[0].path != "/v1/auth/refresh" || requests[0].body != `{"refreshToken":"rt1"}` {
		t.Errorf("%d, the API received %v", p.status, requests)
	}
	if b.api.issued != 2 || b.cookies["__Host-cqrsflow-device"].Value != "known" {
		t.Errorf("tokens for one page: %d times; the browser has %v", b.api.issued-1, b.cookies)
	}

	b.api.responses["/v1/experiments"] = `{"items":[]}`
	b.api.responses["/v1/users"] = `{"items":[]}`
	if p := b.get("/console/users"); p.status != 200 || len(b.api.paths()) != 1 {
		t.Errorf("the new tokens are not used: %+v", p)
	}

	b.api.dead = map[string]bool{}
	for i := range 9 {
		b.api.dead["Bearer at"+string(rune('1'+i))] = b.api.issued > i
	}

	if p := b.get("/console/experiments"); p.status != 200 {
		t.Errorf("a rejected token is not replaced: %+v", p)
	}

	b.api.ended, b.now = true, b.now.Add(time.Hour)
	if p := b.get("/console/experiments"); !strings.Contains(p.to(), "why=ended") ||
		!strings.Contains(p.to(), "next=%2Fconsole%2Fexperiments") || b.cookies[sessionCookie] != nil {
		t.Errorf("an ended session: %+v %v", p, b.cookies)
	}
}

// Concurrent requests with an expired token all get their pages.
func TestParallelPages(t *testing.T) {
	b := newFixture(t)
	b.login()
	b.api.responses["/v1/experiments"] = `{"items":[]}`
	b.now = b.now.Add(time.Hour)
	cookie := b.cookies[sessionCookie]
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			r := httptest.NewRequest(http.MethodGet, "/console/experiments", nil)
			w := httptest.NewRecorder()
			r.AddCookie(cookie)
			b.console.ServeHTTP(w, r)
			if w.Code != 200 {
				t.Errorf("%d %s", w.Code, w.Body)
			}
		})
	}

	wg.Wait()
}

func TestLogout(t *testing.T) {
	b := newFixture(t)
	b.login()
	b.api.responses["/v1/auth/logout"] = "{}"
	if p := b.post("/console/logout", nil); !strings.Contains(p.to(), "why=out") || b.cookies[sessionCookie] != nil {
		t.Errorf("%+v %v", p, b.cookies)
	}

	if requests := b.api.paths(); len(requests) != 1 || requests[0].method != "POST" ||
		requests[0].header.Get("Authorization") != "Bearer at1" {
		t.Errorf("the API received %v", requests)
	}
}

// A login never redirects to another site.
func TestTheWayBackIsOurs(t *testing.T) {
	b := newFixture(t)
	b.login()
	for _, root := range []string{"/", "/console"} {
		if p := b.get(root); p.to() != "/console/" {
			t.Errorf("%s leads to %q", root, p.to())
		}
	}

	for _, next := range []string{
		"https://evil.example/", "//evil.example/console/", "/console/../v1/me",
		`/console/\evil`, "javascript:alert(1)", "", "/consoles/",
	} {
		if p := b.get("/console/login?" + url.Values{"next": {next}}.Encode()); p.to() != "/console/" {
			t.Errorf("%q leads to %q", next, p.to())
		}
	}
}

// Logins are slowed down by address. So the API gets the browser's address, but not what the browser claims about it.
func TestTheSourceIsHandedOn(t *testing.T) {
	b := newFixture(t)
	b.cookies["__Host-cqrsflow-device"] = &http.Cookie{Name: "__Host-cqrsflow-device", Value: "known"}
	b.post("/console/login", url.Values{
		"email":    {"a@b.example"},
		"password": {"wrong"},
	}, "X-Forwarded-For", "203.0.113.7", "User-Agent", "Browser/1", "Accept-Language", "de")
	r := b.api.paths()[0]
	if r.from != "192.0.2.1:1234" || r.header.Get("X-Forwarded-For") != "" || r.header.Get("Accept-Language") != "de" ||
		r.header.Get("User-Agent") != "Browser/1" || !strings.Contains(r.header.Get("Cookie"), "device=known") {
		t.Errorf("%+v", r)
	}
}
