package identity_test

import (
	"bytes"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/accounts/internal/identity"
	"github.com/cqrsflow/cqrsflow/accounts/internal/totp"
	"github.com/cqrsflow/cqrsflow/internal/testkit/planted"
)

// Secrets are not stored in clear text anywhere. Personal data is only in PostgreSQL: not in Kafka, the log, labels of
// metrics and errors. The test also checks that each of these places contains something about the user.
func TestASVS_14_2_4_PlantedValues(t *testing.T) {
	var labels struct {
		sync.Mutex
		text strings.Builder
	}
	b := newBed(t, options{change: func(c *identity.Config) {
		c.OnAttempt = func(factor, result string) {
			labels.Lock()
			defer labels.Unlock()
			labels.text.WriteString(factor + " " + result + "\n")
		}
	}})
	const address, name, first, second = "Planted.Person@example.org", "Ada Planted-Lovelace", "seven odd lamps over nine quays", "eight odd bells under a pier"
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

	c := b.client()
	c.source = "203.0.113.77:4711"
	c.header.Set("User-Agent", "PlantedBrowser/7")
	var answers bytes.Buffer // only refusals
	refused := func(a answer, status int) {
		t.Helper()
		if a.status != status {
			t.Fatalf("got %d %s, want the expected rejection status", a.status, a.text)
		}

		answers.WriteString(a.text)
	}
	mailed := func(what string) string {
		t.Helper()
		text := b.token()
		must(t, p.AddToken(what, text))
		return text
	}
	c.post("/v1/auth/register", object{"email": address}).is(202, "")
	confirmation := b.token()
	p.Add("confirmation", []byte(confirmation))
	refused(c.post("/v1/auth/confirm", object{"token": confirmation, "password": "planted", "name": name}), 422)
	c.post("/v1/auth/confirm", object{"token": confirmation, "password": first, "name": name}).is(204, "")
	refused(c.login(address, "a guess that somebody made"), 401)
	refused(c.post("/v1/auth/login", object{"email": address, "password": first, "more": first}), 400)
	refused(c.post("/v1/auth/login", `{"email": "`+address+`", "password": ["`+first+`"]}`), 400)
	c.login(address, first).is(200, "")
	id := c.get("/v1/me").is(200, "").str("id")
	seed, recovery := c.enrol()
	p.Add("TOTP seed", seed.Bytes())
	p.Add("TOTP seed", []byte(seed.Base32()))
	for _, code := range recovery {
		p.Add("recovery code", []byte(code))
		p.Add("recovery code", []byte(strings.ReplaceAll(code, "-", "")))
	}

	b.pass(time.Minute)
	challenge := c.login(address, first).str("challenge")
	c.keep(c.post("/v1/auth/mfa", object{"challenge": challenge, "code": totp.Code(seed, b.now())}).is(200, ""))
	c.keep(c.post("/v1/auth/mfa", object{"challenge": challenge, "code": recovery[0]}).is(200, ""))
	refused(c.post("/v1/auth/mfa", object{"challenge": challenge, "code": recovery[0]}), 401)
	must(t, p.AddToken("access token", c.access))
	must(t, p.AddToken("refresh token", c.refresh))
	used := c.refresh
	c.keep(c.post("/v1/auth/refresh", object{"refreshToken": used}).is(200, ""))
	must(t, p.AddToken("access token", c.access))
	must(t, p.AddToken("refresh token", c.refresh))
	p.Add("challenge", []byte(challenge))
	for _, cookie := range c.cookies {
		must(t, p.AddToken("device", cookie.Value))
	}

	c.post("/v1/auth/password", object{"current": first, "new": second}).is(204, "")
	b.pass(2 * time.Minute)
	c.post("/v1/auth/password/reset", object{"email": address}).is(202, "")
	c.post("/v1/auth/password/reset/confirm", object{"token": mailed("reset"), "new": first}).is(204, "")
	refused(c.post("/v1/auth/refresh", object{"refreshToken": c.refresh}), 401)
	refused(c.get("/v1/me"), 401)
	b.user(id) // waits for tasks
	must(t, b.services[0].PublishChanges(t.Context()))

	look := func(where string, has bool, data []byte, all ...planted.Values) {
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
	rows, err := planted.Rows(t.Context(), b.pool)
	must(t, err)
	look("PostgreSQL", bytes.Contains(rows, []byte(id)) && len(personal.In(rows)) > 0, rows, p)
	look("Kafka", bytes.Contains(b.kafka.bodies, []byte(id)), b.kafka.bodies, p, personal)
	look("the log", strings.Contains(b.log.String(), id), []byte(b.log.String()), p, personal)
	labels.Lock()
	defer labels.Unlock()
	look("the labels of metrics", strings.Contains(labels.text.String(), "totp succeeded"),
		[]byte(labels.text.String()), p, personal)
	look("answers that refuse", answers.Len() > 0, answers.Bytes(), p, personal)
}
