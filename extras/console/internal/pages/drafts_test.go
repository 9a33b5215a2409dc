package pages_test

import (
	"crypto/rand"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func (b *fixture) endSession() {
	b.api.ended = true
	b.now = b.now.Add(time.Hour)
}

// loginFrom submits the form of a login page, and returns the page that follows.
func (b *fixture) loginFrom(login page) page {
	b.t.Helper()
	form := url.Values{"email": {"ada@example.org"}, "password": {"right"}, "next": {valueOf(b.t, login, "next")}}
	return b.open(b.post("/console/login", form).to())
}

func TestACommandWaitsForTheLogin(t *testing.T) {
	for name, end := range map[string]func(*fixture){
		"the API has ended the session": (*fixture).endSession,
		"another tab has logged out":    func(b *fixture) { delete(b.cookies, sessionCookie) },
	} {
		t.Run(name, func(t *testing.T) {
			b := newFixture(t)
			b.login()
			end(b)

			typed := commandForm("place", "customer", hostile, "lines[0].sku", "a", "lines[1].sku", "b")
			response := b.post("/console/send", typed)
			assert.NotContains(t, response.to(), "customer")
			login := b.get(response.to())
			expectPage(t, login, http.StatusOK, "was not sent")

			form := b.loginFrom(login)
			expectPage(t, form, http.StatusOK, "was not sent")
			assert.Equal(t, hostile, valueOf(t, form, "customer"))
			assert.Equal(t, "b", valueOf(t, form, "lines[1].sku"))
			assert.Equal(t, "k", valueOf(t, form, "key"))

			b.post("/console/send", commandForm("place"))
			expectAbsent(t, b.get(valueOf(t, login, "next")), "was not sent")
		})
	}
}

func TestAnotherUserDoesNotGetTheDraft(t *testing.T) {
	b := newFixture(t)
	b.login()
	b.endSession()
	login := b.get(b.post("/console/send", commandForm("place", "customer", "grace")).to())

	b.api.responses["/v1/me"] = `{"id":"u-2"}`

	assert.Empty(t, valueOf(t, b.loginFrom(login), "customer"))
}

func TestAFormThatIsTooLargeForACookieStaysInThePage(t *testing.T) {
	b := newFixture(t)
	b.login()
	b.endSession()
	var notes strings.Builder
	for range 300 {
		notes.WriteString(rand.Text())
	}

	p := b.post("/console/send", commandForm("place", "notes", notes.String()))

	expectPage(t, p, http.StatusUnauthorized, "was not sent", `action="/console/send"`)
	assert.Equal(t, notes.String(), valueOf(t, p, "notes"))
}

func TestAChangeThatNeedsARecentLoginOffersOne(t *testing.T) {
	b := newFixture(t)
	b.login()
	b.api.responses["/v1/auth/sessions"] = `{"items":[]}`
	b.api.responses["/v1/me/email"] = `403 {"code":"reauthentication_required"}`

	p := b.post("/console/account/address", url.Values{"email": {"ada@example.net"}})
	expectPage(t, p, http.StatusForbidden, "Log in again")
	login := b.get(b.post("/console/logout", url.Values{"next": {valueOf(t, p, "next")}}).to())

	assert.Equal(t, "ada@example.net", valueOf(t, b.loginFrom(login), "email"))
}
