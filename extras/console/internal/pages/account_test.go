package pages_test

import (
	"net/http"
	"net/url"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestAReloadShowsTheSameRecoveryCodes(t *testing.T) {
	b := newFixture(t)
	b.api.responses["/v1/me"] = `{"id":"u-1","mfa":{"totp":true}}`
	b.login()
	b.api.responses["/v1/auth/sessions"] = `{"items":[]}`
	b.api.responses["/v1/auth/mfa/recovery-codes"] = `{"recoveryCodes":["AAAA-BBBB"]}`
	key := valueOf(t, b.get("/console/account"), "once")

	address := b.post("/console/account/codes", url.Values{"once": {key}}).to()
	assert.Equal(t, key, lastPost(t, b).header.Get("Idempotency-Key"))
	expectPage(t, b.get(address), http.StatusOK, "AAAA-BBBB")
	expectPage(t, b.get(address), http.StatusOK, "AAAA-BBBB")
	expectPosts(t, b, "")
	expectAbsent(t, b.get("/console/account"), "AAAA-BBBB")

	b.now = b.now.Add(5 * time.Minute)
	expectAbsent(t, b.open(address), "AAAA-BBBB")
}

func TestTheErrorsOfAnAccountAreBesideTheirInputs(t *testing.T) {
	b := newFixture(t)
	b.login()
	b.api.responses["/v1/auth/sessions"] = `{"items":[]}`
	b.api.responses["/v1/me/language"] = `422 {"errors":[{"field":"language","message":"is no language"}]}`
	b.api.responses["/v1/auth/password"] = `422 {"detail":"It is too common.","errors":[{"field":"new","message":"is too common"}]}`

	p := b.post("/console/account/language", url.Values{"language": {"!"}})
	expectError(t, p, "language", "is no language")
	assert.Equal(t, "!", valueOf(t, p, "language"))

	p = b.post("/console/account/password", url.Values{"current": {"old secret"}, "new": {"new secret"}})
	expectError(t, p, "new", "is too common")
	expectAbsent(t, p, "old secret", "new secret")
}
