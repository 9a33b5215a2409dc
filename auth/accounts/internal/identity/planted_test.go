//go:build integration || full

package identity_test

import (
	"bytes"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/identity"
	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/totp"
	"github.com/cqrsflow/cqrsflow/internal/testkit/planted"
)

// Secrets are not stored in clear text anywhere. Personal data is only in PostgreSQL: not in Kafka, the log, labels of
// metrics and errors. The test also checks that each of these places contains something about the user.
func TestASVS_14_2_4_PlantedValues(t *testing.T) {
	var labels struct {
		sync.Mutex
		text strings.Builder
	}
	f := newFixture(t, options{change: func(c *identity.Config) {
		c.OnAttempt = func(factor, result string) {
			labels.Lock()
			defer labels.Unlock()
			labels.text.WriteString(factor + " " + result + "\n")
		}
	}})
	const (
		address = "Planted.Person@example.org"
		name    = "Ada Planted-Lovelace"
		first   = "seven odd lamps over nine quays"
		second  = "eight odd bells under a pier"
	)
	p, personal := planted.Values{}, planted.Values{}
	personal.Add("address", []byte(address))
	personal.Add("address", []byte(strings.ToLower(address)))
	personal.Add("local part", []byte("planted.person"))
	personal.Add("name", []byte(name))
	p.Add("password", []byte(first))
	p.Add("new password", []byte(second))
	p.Add("wrong password", []byte("a guess that somebody made"))
	personal.Add("hash of a password", []byte("$argon2id$"))
	personal.Add("user agent", []byte("PlantedBrowser/7"))
	p.Add("source", []byte("203.0.113.77"))

	c := f.client()
	c.source = "203.0.113.77:4711"
	c.header.Set("User-Agent", "PlantedBrowser/7")
	var rejections bytes.Buffer
	expectRejection := func(a response, status int) {
		t.Helper()
		if a.status != status {
			t.Fatalf("got %d %s, want %d", a.status, a.text, status)
		}

		rejections.WriteString(a.text)
	}
	mailed := func(what string) string {
		t.Helper()
		text := f.nextToken()
		must(t, p.AddToken(what, text))
		return text
	}
	c.post("/v1/auth/register", object{"email": address}).expect(202, "")
	confirmation := f.nextToken()
	p.Add("confirmation", []byte(confirmation))
	expectRejection(c.post("/v1/auth/confirm", object{"token": confirmation, "password": "planted", "name": name}), 422)
	c.post("/v1/auth/confirm", object{"token": confirmation, "password": first, "name": name}).expect(204, "")
	expectRejection(c.login(address, "a guess that somebody made"), 401)
	expectRejection(c.post("/v1/auth/login", object{"email": address, "password": first, "more": first}), 400)
	expectRejection(c.post("/v1/auth/login", `{"email": "`+address+`", "password": ["`+first+`"]}`), 400)
	c.login(address, first).expect(200, "")
	id := c.get("/v1/me").expect(200, "").str("id")
	seed, recovery := c.enrol()
	p.Add("TOTP seed", seed.Bytes())
	p.Add("TOTP seed", []byte(seed.Base32()))
	for _, code := range recovery {
		p.Add("recovery code", []byte(code))
		p.Add("recovery code", []byte(strings.ReplaceAll(code, "-", "")))
	}

	f.advance(time.Minute)
	challenge := c.login(address, first).str("challenge")
	c.storeTokens(c.post("/v1/auth/mfa", object{
		"challenge": challenge,
		"code":      totp.Code(seed, f.now()),
	}).expect(200, ""))
	c.storeTokens(c.post("/v1/auth/mfa", object{"challenge": challenge, "code": recovery[0]}).expect(200, ""))
	expectRejection(c.post("/v1/auth/mfa", object{"challenge": challenge, "code": recovery[0]}), 401)
	must(t, p.AddToken("access token", c.access))
	must(t, p.AddToken("refresh token", c.refresh))
	used := c.refresh
	c.storeTokens(c.post("/v1/auth/refresh", object{"refreshToken": used}).expect(200, ""))
	must(t, p.AddToken("access token", c.access))
	must(t, p.AddToken("refresh token", c.refresh))
	p.Add("challenge", []byte(challenge))
	for _, cookie := range c.cookies {
		must(t, p.AddToken("device", cookie.Value))
	}

	c.post("/v1/auth/password", object{"current": first, "new": second}).expect(204, "")
	f.advance(2 * time.Minute)
	c.post("/v1/auth/password/reset", object{"email": address}).expect(202, "")
	c.post("/v1/auth/password/reset/confirm", object{"token": mailed("reset"), "new": first}).expect(204, "")
	expectRejection(c.post("/v1/auth/refresh", object{"refreshToken": c.refresh}), 401)
	expectRejection(c.get("/v1/me"), 401)
	f.user(id) // waits for tasks
	must(t, f.services[0].PublishChanges(t.Context()))

	checkNoLeak := func(where string, has bool, data []byte, all ...planted.Values) {
		t.Helper()
		for _, values := range all {
			for _, what := range values.In(data) {
				t.Errorf("the %s is in clear text in %s", what, where)
			}
		}

		if !has {
			t.Errorf("%s contains nothing about the user; the test is broken", where)
		}
	}
	rows, err := planted.Rows(t.Context(), f.pool)
	must(t, err)
	checkNoLeak("PostgreSQL", bytes.Contains(rows, []byte(id)) && len(personal.In(rows)) > 0, rows, p)
	checkNoLeak("Kafka", bytes.Contains(f.kafka.bodies, []byte(id)), f.kafka.bodies, p, personal)
	checkNoLeak("the log", strings.Contains(f.log.String(), id), []byte(f.log.String()), p, personal)
	labels.Lock()
	defer labels.Unlock()
	checkNoLeak("the labels of metrics", strings.Contains(labels.text.String(), "totp succeeded"),
		[]byte(labels.text.String()), p, personal)
	checkNoLeak("rejections", rejections.Len() > 0, rejections.Bytes(), p, personal)
}
