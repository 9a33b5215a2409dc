//go:build integration || full

package identity_test

import (
	"encoding/base32"
	"strings"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/totp"
)

func seedOf(t testing.TB, text string) totp.Seed {
	t.Helper()
	b, err := base32.StdEncoding.WithPadding(base32.NoPadding).DecodeString(text)
	must(t, err)
	seed, err := totp.ParseSeed(b)
	must(t, err)
	return seed
}

// A user registers, logs in, sets up a second factor, ends sessions and resets the password.
func TestFlow(t *testing.T) {
	f := newFixture(t, options{})
	c := f.client()
	c.post("/v1/auth/register", object{"email": "Ada@Example.org"}).expect(202, "")
	confirmation := f.nextToken()
	c.login("ada@example.org", goodPassword).expect(401, "invalid_credentials")
	c.post("/v1/auth/confirm", object{"token": confirmation, "name": "Ada", "password": goodPassword}).expect(204, "")
	c.post("/v1/auth/confirm", object{
		"token":    confirmation,
		"name":     "Ada",
		"password": otherPassword,
	}).expect(422, "token_invalid")
	c.login("ada@example.org", otherPassword).expect(401, "invalid_credentials")
	c.login("ADA@example.org", goodPassword).expect(200, "")
	me := c.get("/v1/me").expect(200, "")
	if me.str("email") != "ada@example.org" || me.str("name") != "Ada" {
		t.Errorf("got %s, want Ada's name and normalised address", me.text)
	}

	if a := c.get("/v1/auth/sessions").expect(200, ""); a.header.Get("Cache-Control") != "no-store" {
		t.Errorf("Cache-Control: %s", a.header.Get("Cache-Control"))
	}

	first := c.refresh
	c.storeTokens(c.post("/v1/auth/refresh", object{"refreshToken": first}).expect(200, ""))
	second := c.refresh
	c.storeTokens(c.post("/v1/auth/refresh", object{"refreshToken": first}).expect(200, ""))
	if c.refresh != second {
		t.Error("a retry got another successor")
	}

	// Set up a second factor, and log in with it.
	seed, recovery := c.enrol()
	c.post("/v1/auth/mfa/totp", object{}).expect(403, "reauthentication_required") // now also with the second factor
	f.advance(time.Minute)
	challenge := c.login("ada@example.org", goodPassword).expect(200, "").str("challenge")
	c.access = ""
	c.post("/v1/auth/mfa", object{"challenge": challenge, "code": "000000"}).expect(401, "invalid_credentials")
	c.post("/v1/auth/mfa", object{"challenge": challenge + "x", "code": "000000"}).expect(401, "challenge_invalid")
	code := totp.Code(seed, f.now())
	c.storeTokens(c.post("/v1/auth/mfa", object{"challenge": challenge, "code": code}).expect(200, ""))
	c.get("/v1/me").expect(200, "")
	c.post("/v1/auth/mfa", object{"challenge": challenge, "code": code}).expect(401, "invalid_credentials")
	c.storeTokens(c.post("/v1/auth/mfa", object{
		"challenge": challenge,
		"code":      strings.ToLower(recovery[3]),
	}).expect(200, ""))
	c.post("/v1/auth/mfa", object{"challenge": challenge, "code": recovery[3]}).expect(401, "invalid_credentials")
	if got := c.get("/v1/me").expect(200, "").body["mfa"].(object)["recoveryCodesLeft"]; got != 9.0 {
		t.Errorf("%v recovery codes are left", got)
	}

	again := c.post("/v1/auth/mfa/recovery-codes", object{}).expect(200, "")
	if again.body["recoveryCodes"].([]any)[0] == recovery[0] {
		t.Error("the recovery codes are the same")
	}

	c.send("DELETE", "/v1/auth/mfa/totp", nil).expect(204, "")
	c.login("ada@example.org", goodPassword).expect(200, "")

	// List the sessions, and end them.
	left := func() int { return len(c.get("/v1/auth/sessions").expect(200, "").body["items"].([]any)) }
	if n := left(); n != 4 {
		t.Errorf("%d sessions are shown", n)
	}

	c.post("/v1/auth/password", object{
		"current": otherPassword,
		"new":     "three cranes beside a mill",
	}).expect(401, "invalid_credentials")
	c.post("/v1/auth/password", object{"current": goodPassword, "new": otherPassword}).expect(204, "")
	if n := left(); n != 1 {
		t.Errorf("%d sessions are left", n)
	}

	c.post("/v1/auth/logout", nil).expect(204, "")
	c.get("/v1/me").expect(401, "unauthenticated")
	c.post("/v1/auth/refresh", object{"refreshToken": c.refresh}).expect(401, "refresh_token_invalid")

	// Reset a forgotten password.
	c.access = ""
	c.post("/v1/auth/password/reset", object{"email": "ada@example.org"}).expect(202, "")
	reset := f.nextToken()
	c.login("ada@example.org", otherPassword).expect(200, "")
	c.post("/v1/auth/password/reset/confirm", object{"token": reset, "new": "short"}).expect(422, "password_too_short")
	c.post("/v1/auth/password/reset/confirm", object{"token": reset, "new": goodPassword}).expect(204, "")
	c.post("/v1/auth/password/reset/confirm", object{"token": reset, "new": goodPassword}).expect(422, "token_invalid")
	c.get("/v1/me").expect(401, "unauthenticated")
	c.post("/v1/auth/refresh", object{"refreshToken": c.refresh}).expect(401, "refresh_token_invalid")
	f.advance(time.Second)
	c.login("ada@example.org", otherPassword).expect(401, "invalid_credentials")
	c.login("ada@example.org", goodPassword).expect(200, "")
}
