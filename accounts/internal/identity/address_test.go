package identity_test

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/accounts/internal/identity"
	"github.com/cqrsflow/cqrsflow/internal/security/secret"
)

const accountRequired = "ada@example.net"

// Users can change their name and their address. The new address only takes effect once its mail has been read, and
// then replaces the old one.
func TestChangeOfAddress(t *testing.T) {
	b, c, _ := joined(t, options{})
	for _, name := range []string{"", " ", strings.Repeat("x", 201), "a\nb"} {
		c.post("/v1/me/name", object{"name": name}).is(422, "invalid_request")
	}

	c.post("/v1/me/name", object{"name": " Ada King "}).is(204, "")
	if name := c.get("/v1/me").is(200, "").str("name"); name != "Ada King" {
		t.Errorf("the name is %q", name)
	}

	c.post("/v1/me/email", object{"email": strings.ToUpper(ada)}).is(422, "invalid_request")
	c.post("/v1/me/email", object{"email": "nowhere"}).is(422, "invalid_request")
	c.post("/v1/me/email", object{"email": accountRequired}).is(202, "")
	c.post("/v1/me/email", object{"email": accountRequired}).is(429, "mail_sent_recently")
	m := b.mail()
	if m.To != accountRequired || !strings.Contains(m.Text.Reveal(), "/account/email#token=") {
		t.Fatalf("the mail goes to %s: %s", m.To, m.Text.Reveal())
	}

	token := tokenIn(t, m)
	if email := c.get("/v1/me").is(200, "").str("email"); email != ada {
		t.Errorf("the address is %s, although nobody has read the mail", email)
	}

	c.post("/v1/auth/email/confirm", object{"token": token + "x"}).is(422, "token_invalid")
	for range 2 { // repeated, as if the answer had been lost
		c.post("/v1/auth/email/confirm", object{"token": token}).is(204, "")
	}

	if email := c.get("/v1/me").is(200, "").str("email"); email != accountRequired {
		t.Errorf("the address is %s", email)
	}

	if m := b.next(b.notices); m.To != ada || !strings.HasSuffix(m.Subject, ": it has another address now") {
		t.Errorf("%s got %q", m.To, m.Subject)
	}

	b.client().login(accountRequired, good).is(200, "")
	b.client().login(ada, good).is(401, "invalid_credentials")
	b.pass(15 * time.Minute)
	b.join(ada) // the old address is free
}

// Only the owner of an address learns that somebody requested it. A user who reads the mail too late does not get an
// address that has been taken in the meantime.
func TestAddressesOfOthers(t *testing.T) {
	b, c, _ := joined(t, options{})
	b.join("bob@example.org")
	b.pass(15 * time.Minute) // until then, the address gets no other mail
	c.login(ada, good).is(200, "")
	c.post("/v1/me/email", object{"email": "bob@example.org"}).is(202, "")
	if m := b.mail(); m.To != "bob@example.org" || strings.Contains(m.Text.Reveal(), "token") {
		t.Errorf("%s gets %s", m.To, m.Text.Reveal())
	}

	b.pass(time.Minute)
	c.post("/v1/me/email", object{"email": accountRequired}).is(202, "")
	token := b.token()
	b.join(accountRequired)
	c.post("/v1/auth/email/confirm", object{"token": token}).is(409, "email_claimed")
	if email := c.get("/v1/me").is(200, "").str("email"); email != ada {
		t.Errorf("the address is %s", email)
	}
}

// An attacker requests somebody else's address for the attacker's account. If the owner of the address clicks the link,
// nothing changes, because the link needs a session of the attacker's account. So the address never belongs to an
// account whose password and second factor the attacker controls.
func TestLinksForAddressesNeedTheAccount(t *testing.T) {
	b, eve, _ := joined(t, options{})
	eve.enrol()
	eve.post("/v1/me/email", object{"email": accountRequired}).is(403, "reauthentication_required")
	b.join("eve@example.org")
	eve = b.client()
	eve.login("eve@example.org", good).is(200, "")
	eve.post("/v1/me/email", object{"email": accountRequired}).is(202, "")
	link := b.token()
	b.client().post("/v1/auth/email/confirm", object{"token": link}).is(401, "unauthenticated")
	b.join("victim@example.org")
	victim := b.client()
	victim.login("victim@example.org", good).is(200, "")
	victim.post("/v1/auth/email/confirm", object{"token": link}).is(422, "token_invalid")
	b.join(accountRequired)
}

// Creating the same user in parallel creates one user.
func TestUsersAreMadeOnce(t *testing.T) {
	b := newBed(t, options{instances: 2})
	var made sync.Map
	var all sync.WaitGroup
	for i := range 8 {
		all.Go(func() {
			id, _, err := b.services[i%2].CreateUser(t.Context(), identity.Registration{
				Email:    ada,
				Name:     "Ada",
				Password: secret.Of(good),
				Roles:    []string{"admin"},
			})
			if err != nil {
				t.Errorf("CreateUser: %v", err)
			}

			made.Store(id, true)
		})
	}

	all.Wait()
	n := 0
	made.Range(func(any, any) bool { n++; return true })
	if n != 1 {
		t.Errorf("%d users were made", n)
	}

	b.client().login(ada, good).is(200, "")
}

// A session without a recent login can neither change the address nor delete the account.
func TestOldSessionsKeepTheAccount(t *testing.T) {
	b, c, _ := joined(t, options{})
	b.pass(6 * time.Minute)
	c.keep(c.post("/v1/auth/refresh", object{"refreshToken": c.refresh}).is(200, ""))
	c.post("/v1/me/email", object{"email": accountRequired}).is(403, "reauthentication_required")
	c.send("DELETE", "/v1/me", nil).is(403, "reauthentication_required")
	c.login(ada, good).is(200, "")
	if a := c.send("DELETE", "/v1/me", nil).is(200, ""); a.str("erasedAt") == "" {
		t.Errorf("the receipt is %s", a.text)
	}

	c.get("/v1/me").is(401, "unauthenticated")
	if m := b.next(b.notices); m.To != ada || !strings.HasSuffix(m.Subject, ": it was deleted") {
		t.Errorf("%s got %q", m.To, m.Subject)
	}

	b.pass(15 * time.Minute)
	b.join(ada)
}
