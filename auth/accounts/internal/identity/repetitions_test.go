//go:build integration || full

package identity_test

import (
	"crypto/rand"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/totp"
)

// doubleClick sends a request to two instances at once, and then again. It expects the same response each time.
func (c *client) doubleClick(path string, body object, status int) response {
	c.fixture.t.Helper()
	key := rand.Text()
	responses := make([]response, 3)
	send := func(i int) {
		sender := c.fixture.client()
		sender.access, sender.instance = c.access, i%2
		sender.header.Set("Idempotency-Key", key)
		responses[i] = sender.post(path, body)
	}

	var clicks sync.WaitGroup
	clicks.Go(func() { send(0) })
	clicks.Go(func() { send(1) })
	clicks.Wait()
	send(2)
	for _, r := range responses {
		assert.Equal(c.fixture.t, responses[0].text, r.expect(status, "").text, path)
	}

	return responses[0]
}

func TestARepeatedRequestGetsTheFirstResponse(t *testing.T) {
	const email = "ada@example.org"
	f := newFixture(t, options{instances: 2})
	c := f.client()
	c.post("/v1/auth/register", object{"email": email}).expect(202, "")
	c.doubleClick("/v1/auth/confirm", object{"token": f.nextToken(), "name": "Ada", "password": goodPassword}, 204)

	c.post("/v1/auth/password/reset", object{"email": email}).expect(202, "")
	c.doubleClick("/v1/auth/password/reset/confirm", object{"token": f.nextToken(), "new": otherPassword}, 204)

	f.advance(time.Second)
	credentials := object{"email": email, "password": otherPassword}
	c.storeTokens(c.doubleClick("/v1/auth/login", credentials, 200))
	seed := seedOf(t, c.doubleClick("/v1/auth/mfa/totp", object{}, 200).str("secret"))
	activated := c.doubleClick("/v1/auth/mfa/totp/activate", object{"code": totp.Code(seed, f.now())}, 200)
	code := activated.body["recoveryCodes"].([]any)[0].(string)

	f.advance(time.Second) // The activation has ended the sessions that began until then.
	challenge := c.login(email, otherPassword).str("challenge")
	c.storeTokens(c.doubleClick("/v1/auth/mfa", object{"challenge": challenge, "code": code}, 200))
	assert.Contains(t, c.get("/v1/me").text, `"recoveryCodesLeft":9`)

	var stored string
	const allResponses = "SELECT string_agg(sealed, ' ') FROM cqrsflow_accounts.responses"
	must(t, f.pool.QueryRow(t.Context(), allResponses).Scan(&stored))
	assert.NotContains(t, stored, code)
}

func TestOnlyTheSameRequestIsARepetition(t *testing.T) {
	f := newFixture(t, options{})
	f.register("ada@example.org")
	credentials := object{"email": "ada@example.org", "password": goodPassword}
	c := f.client()
	login := func(key string) string {
		c.header.Set("Idempotency-Key", key)
		return c.post("/v1/auth/login", credentials).expect(200, "").str("refreshToken")
	}

	assert.NotEqual(t, login("short"), login("short"), "a key that can be guessed")
	assert.NotEqual(t, login(rand.Text()), login(rand.Text()), "another key")
	assert.NotEqual(t, login(`"only-15-letters"`), login(`"only-15-letters"`), "quotes do not count")

	bareFirst := rand.Text()
	assert.Equal(t, login(bareFirst), login(`"`+bareFirst+`"`), "the same key in quotes")
	quotedFirst := rand.Text()
	assert.Equal(t, login(`"`+quotedFirst+`"`), login(quotedFirst), "the same key without quotes")

	key := rand.Text()
	first := login(key)
	c.post("/v1/auth/login", object{"email": "ada@example.org", "password": otherPassword}).
		expect(401, "invalid_credentials")
	f.advance(time.Minute)
	assert.NotEqual(t, first, login(key), "after a minute")

	// Each session gets its own secret, even with the same key.
	enrol := func() string {
		session := f.client()
		session.login("ada@example.org", goodPassword)
		session.header.Set("Idempotency-Key", key)
		return session.post("/v1/auth/mfa/totp", object{}).expect(200, "").str("secret")
	}
	assert.NotEqual(t, enrol(), enrol(), "another session")

	f.advance(2 * time.Minute)
	must(t, f.accounts.Prune(t.Context()))
	var rows int
	must(t, f.pool.QueryRow(t.Context(), "SELECT count(*) FROM cqrsflow_accounts.responses").Scan(&rows))
	assert.Zero(t, rows, "expired responses")
}
