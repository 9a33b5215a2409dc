package pages_test

import (
	"net/url"
	"regexp"
	"strings"
	"testing"
)

// Links in mails lead to forms that work without a login. Opening them sends nothing to the API, which gets the token
// only in a request's body.
func TestLinksInMails(t *testing.T) {
	b := newFixture(t)
	for _, c := range []struct {
		path, api, body, done string
		form                  url.Values
	}{
		{
			"/account/register",
			"/v1/auth/register",
			`{"email":"ada@example.org"}`,
			"Check your email",
			url.Values{"email": {"ada@example.org "}},
		},
		{
			"/account/confirm",
			"/v1/auth/confirm",
			`{"name":"Ada","password":" my own ","token":"t.u-1"}`,
			"Your account is ready",
			url.Values{"token": {"t.u-1"}, "name": {" Ada"}, "password": {" my own "}},
		},
		{
			"/account/reset",
			"/v1/auth/password/reset/confirm",
			`{"new":"","token":"t.u-1"}`,
			"/console/login",
			url.Values{"token": {" https://shop.example/account/reset#token=t.u-1\n"}},
		},
		{
			"/account/reset",
			"/v1/auth/password/reset/confirm",
			`{"new":" new one ","token":"t.u-1"}`,
			"/console/login",
			url.Values{"token": {"t.u-1"}, "new": {" new one "}},
		},
		{
			"/account/forgot",
			"/v1/auth/password/reset",
			`{"email":"ada@example.org"}`,
			"If there is an account for this address",
			url.Values{"email": {"ada@example.org "}},
		},
	} {
		b.api.responses[c.api] = "{}"
		form := b.get(c.path)
		for field := range c.form {
			if !strings.Contains(form.body, `name="`+field+`"`) {
				t.Errorf("%s: no field %s in\n%s", c.path, field, form.body)
			}
		}

		if requests := b.api.paths(); form.status != 200 || len(requests) != 0 {
			t.Errorf("%s: %d, the API received %v", c.path, form.status, requests)
		}

		p := b.post(c.path, c.form)
		requests := b.api.paths()
		if p.status != 303 || strings.Contains(p.to(), "t.u-1") || len(requests) != 1 || requests[0].path != c.api ||
			requests[0].body != c.body {
			t.Errorf("%s: %d to %q, the API received %v", c.path, p.status, p.to(), requests)
			continue
		}

		if p := b.get(p.to()); p.status != 200 || !strings.Contains(p.body, c.done) ||
			strings.Contains(p.body, "<form") {
			t.Errorf("%s: afterwards %d\n%s", c.path, p.status, p.body)
		}
	}

	if p := b.get("/account/nothing"); p.status != 404 || !strings.Contains(p.body, "This page does not exist.") {
		t.Errorf("another page: %+v", p)
	}
}

// Only the user who has requested another address can confirm it, so the page sends the form as the user who is logged
// in.
func TestLinkForANewAddress(t *testing.T) {
	b := newFixture(t)
	b.api.responses["/v1/auth/email/confirm"] = "{}"
	form := url.Values{"token": {"t.u-1"}}
	if p := b.post("/account/email", form); p.status != 401 ||
		!strings.Contains(p.body, "Log in as the user who requested") || len(b.api.paths()) != 0 {
		t.Errorf("without a login: %d\n%s", p.status, p.body)
	}

	b.login()
	b.api.paths()
	p := b.post("/account/email", form)
	if requests := b.api.paths(); p.status != 303 || len(requests) != 1 ||
		requests[0].path != "/v1/auth/email/confirm" ||
		requests[0].body != `{"token":"t.u-1"}` {
		t.Errorf("%d, the API received %v", p.status, requests)
	}

	if p := b.get(p.to()); !strings.Contains(p.body, "Your address has changed") {
		t.Errorf("afterwards %s", p.body)
	}
}

// After an invalid token, the form prompts for another one and says what else the user can do. A valid token stays in
// the form while the user chooses a better password.
func TestLinksThatDoNotWork(t *testing.T) {
	b := newFixture(t)
	field := regexp.MustCompile(`<input[^>]* name="token"[^>]*>`)
	b.api.responses["/v1/auth/confirm"] = `422 {"status":422,"code":"token_expired","title":"Token expired","detail":"The token has expired."}`
	if p := b.post("/account/confirm", url.Values{"token": {"t.u-1"}}); p.status != 422 ||
		!strings.Contains(p.body, "The token has expired.") ||
		!strings.Contains(p.body, "request another link") || strings.Contains(p.body, "t.u-1") ||
		!strings.Contains(field.FindString(p.body), "required") {
		t.Errorf("expired: %d\n%s", p.status, p.body)
	}

	b.api.responses["/v1/auth/password/reset/confirm"] = `422 {"status":422,"code":"password_too_short","title":"Too short","detail":"Choose another one.","errors":[{"field":"new","message":"must have 8 characters"}]}`
	if p := b.post("/account/reset", url.Values{
		"token": {"t.u-1"},
		"new":   {"short-secret"},
	}); p.status != 422 || !strings.Contains(p.body, "must have 8 characters") ||
		!strings.Contains(field.FindString(p.body), `value="t.u-1"`) || strings.Contains(p.body, "short-secret") {
		t.Errorf("a short password: %d\n%s", p.status, p.body)
	}
}
