package identity_test

import (
	"strings"
	"testing"
	"time"
)

// Users are notified of every change to how they log in, whoever makes it.
func TestASVS_6_3_7_ChangesAreTold(t *testing.T) {
	b, c, _ := joined(t, options{})
	told := func(what string) {
		t.Helper()
		if m := b.next(b.notices); m.To != ada || !strings.HasSuffix(m.Subject, ": "+what) ||
			strings.Contains(m.Text.Reveal(), "http") {
			t.Errorf("%s got %q: %s; want %q without a link", m.To, m.Subject, m.Text.Reveal(), what)
		}
	}
	c.post("/v1/auth/password", object{"current": "a wrong one", "new": other}).is(401, "invalid_credentials")
	c.post("/v1/auth/password", object{"current": good, "new": other}).is(204, "")
	told("the password was changed")
	_, recovery := c.enrol()
	told("a second factor was set up")

	b.pass(time.Minute)
	challenge := c.login(ada, other).is(200, "").str("challenge")
	c.access = ""
	c.keep(c.post("/v1/auth/mfa", object{"challenge": challenge, "code": recovery[0]}).is(200, ""))
	told("somebody logged in with a recovery code")
	c.post("/v1/auth/mfa/recovery-codes", object{}).is(200, "")
	told("the recovery codes were replaced")
	c.send("DELETE", "/v1/auth/mfa/totp", nil).is(204, "")
	told("the second factor was removed")

	c.post("/v1/auth/password/reset", object{"email": ada}).is(202, "")
	c.post("/v1/auth/password/reset/confirm", object{"token": b.token(), "new": good}).is(204, "")
	told("the password was replaced by means of a mail")
}
