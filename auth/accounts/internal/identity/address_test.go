//go:build integration || full

package identity_test

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/identity"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
)

const newAddress = "ada@example.net"

// Users can change their name and their address. The new address only takes effect once its mail has been read, and
// then replaces the old one.
func TestChangeOfAddress(t *testing.T) {
	f, c, _ := newLoggedInFixture(t, options{})
	for _, name := range []string{"", " ", strings.Repeat("x", 201), "a\nb"} {
		c.post("/v1/me/name", object{"name": name}).expect(422, "invalid_request")
	}

	c.post("/v1/me/name", object{"name": " Ada King "}).expect(204, "")
	if name := c.get("/v1/me").expect(200, "").str("name"); name != "Ada King" {
		t.Errorf("the name is %q", name)
	}

	c.post("/v1/me/email", object{"email": strings.ToUpper(ada)}).expect(422, "invalid_request")
	c.post("/v1/me/email", object{"email": "nowhere"}).expect(422, "invalid_request")
	c.post("/v1/me/email", object{"email": newAddress}).expect(202, "")
	c.post("/v1/me/email", object{"email": newAddress}).expect(429, "mail_sent_recently")
	m := f.mail()
	if m.To != newAddress || !strings.Contains(m.Text.Reveal(), "/account/email#token=") {
		t.Fatalf("the mail goes to %s: %s", m.To, m.Text.Reveal())
	}

	token := tokenIn(t, m)
	if email := c.get("/v1/me").expect(200, "").str("email"); email != ada {
		t.Errorf("the address is %s, although nobody has read the mail", email)
	}

	c.post("/v1/auth/email/confirm", object{"token": token + "x"}).expect(422, "token_invalid")
	for range 2 { // repeated, as if the response had been lost
		c.post("/v1/auth/email/confirm", object{"token": token}).expect(204, "")
	}

	if email := c.get("/v1/me").expect(200, "").str("email"); email != newAddress {
		t.Errorf("the address is %s", email)
	}

	if m := f.nextMail(f.notices); m.To != ada || !strings.HasSuffix(m.Subject, ": it has another address now") {
		t.Errorf("%s got %q", m.To, m.Subject)
	}

	f.client().login(newAddress, goodPassword).expect(200, "")
	f.client().login(ada, goodPassword).expect(401, "invalid_credentials")
	f.advance(15 * time.Minute)
	f.register(ada) // the old address is free
}

// Only the owner of an address learns that somebody requested it. A user who reads the mail too late does not get an
// address that has been taken in the meantime.
func TestAddressesOfOthers(t *testing.T) {
	f, c, _ := newLoggedInFixture(t, options{})
	f.register("bob@example.org")
	c.login(ada, goodPassword).expect(200, "")
	c.post("/v1/me/email", object{"email": "bob@example.org"}).expect(202, "")
	if m := f.mail(); m.To != "bob@example.org" || strings.Contains(m.Text.Reveal(), "token") {
		t.Errorf("%s gets %s", m.To, m.Text.Reveal())
	}

	f.advance(time.Minute)
	c.post("/v1/me/email", object{"email": newAddress}).expect(202, "")
	token := f.nextToken()
	f.register(newAddress)
	c.post("/v1/auth/email/confirm", object{"token": token}).expect(409, "email_claimed")
	if email := c.get("/v1/me").expect(200, "").str("email"); email != ada {
		t.Errorf("the address is %s", email)
	}
}

// An attacker requests somebody else's address for the attacker's account. If the owner of the address clicks the link,
// nothing changes, because the link needs a session of the attacker's account. So the address never belongs to an
// account whose password and second factor the attacker controls.
func TestLinksForAddressesNeedTheAccount(t *testing.T) {
	f, eve, _ := newLoggedInFixture(t, options{})
	eve.enrol()
	eve.post("/v1/me/email", object{"email": newAddress}).expect(403, "reauthentication_required")
	f.register("eve@example.org")
	eve = f.client()
	eve.login("eve@example.org", goodPassword).expect(200, "")
	eve.post("/v1/me/email", object{"email": newAddress}).expect(202, "")
	link := f.nextToken()
	f.client().post("/v1/auth/email/confirm", object{"token": link}).expect(401, "unauthenticated")
	f.register("victim@example.org")
	victim := f.client()
	victim.login("victim@example.org", goodPassword).expect(200, "")
	victim.post("/v1/auth/email/confirm", object{"token": link}).expect(422, "token_invalid")
	f.register(newAddress)
}

// Creating the same user in parallel creates one user.
func TestParallelCreationCreatesOneUser(t *testing.T) {
	f := newFixture(t, options{instances: 2})
	var made sync.Map
	var all sync.WaitGroup
	for i := range 8 {
		all.Go(func() {
			id, _, err := f.services[i%2].CreateUser(t.Context(), identity.Registration{
				Email:    ada,
				Name:     "Ada",
				Password: secret.Of(goodPassword),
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

	f.client().login(ada, goodPassword).expect(200, "")
}

// A session without a recent login can neither change the address nor delete the account.
func TestAccountChangesNeedARecentLogin(t *testing.T) {
	f, c, _ := newLoggedInFixture(t, options{})
	f.advance(6 * time.Minute)
	c.storeTokens(c.post("/v1/auth/refresh", object{"refreshToken": c.refresh}).expect(200, ""))
	c.post("/v1/me/email", object{"email": newAddress}).expect(403, "reauthentication_required")
	c.send("DELETE", "/v1/me", nil).expect(403, "reauthentication_required")
	c.login(ada, goodPassword).expect(200, "")
	if a := c.send("DELETE", "/v1/me", nil).expect(200, ""); a.str("erasedAt") == "" {
		t.Errorf("the receipt is %s", a.text)
	}

	c.get("/v1/me").expect(401, "unauthenticated")
	if m := f.nextMail(f.notices); m.To != ada || !strings.HasSuffix(m.Subject, ": it was deleted") {
		t.Errorf("%s got %q", m.To, m.Subject)
	}

	f.advance(15 * time.Minute)
	f.register(ada)
}
