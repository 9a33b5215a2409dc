//go:build integration || full

package identity_test

import (
	"strings"
	"testing"
	"time"
)

// Users are notified of every change to how they log in, whoever makes it.
func TestASVS_6_3_7_UsersAreNotifiedOfChanges(t *testing.T) {
	f, c, _ := newLoggedInFixture(t, options{})
	expectNotice := func(what string) {
		t.Helper()
		if m := f.nextMail(f.notices); m.To != ada || !strings.HasSuffix(m.Subject, ": "+what) ||
			strings.Contains(m.Text.Reveal(), "http") {
			t.Errorf("%s got %q: %s; want %q without a link", m.To, m.Subject, m.Text.Reveal(), what)
		}
	}
	c.post("/v1/auth/password", object{
		"current": "a wrong one",
		"new":     otherPassword,
	}).expect(401, "invalid_credentials")
	c.post("/v1/auth/password", object{"current": goodPassword, "new": otherPassword}).expect(204, "")
	expectNotice("the password was changed")
	_, recovery := c.enrol()
	expectNotice("a second factor was set up")

	f.advance(time.Minute)
	challenge := c.login(ada, otherPassword).expect(200, "").str("challenge")
	c.access = ""
	c.storeTokens(c.post("/v1/auth/mfa", object{"challenge": challenge, "code": recovery[0]}).expect(200, ""))
	expectNotice("somebody logged in with a recovery code")
	c.post("/v1/auth/mfa/recovery-codes", object{}).expect(200, "")
	expectNotice("the recovery codes were replaced")
	c.send("DELETE", "/v1/auth/mfa/totp", nil).expect(204, "")
	expectNotice("the second factor was removed")

	c.post("/v1/auth/password/reset", object{"email": ada}).expect(202, "")
	c.post("/v1/auth/password/reset/confirm", object{"token": f.nextToken(), "new": goodPassword}).expect(204, "")
	expectNotice("the password was replaced by means of a mail")
}
