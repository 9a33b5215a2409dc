//go:build integration || full

package identity_test

import (
	"context"
	"fmt"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/identity"
	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/mail"
	"github.com/cqrsflow/cqrsflow/event"
)

// A registration gives the account its language. Later mails have that language, whoever causes them.
func TestMailsHaveTheLanguageOfTheAccount(t *testing.T) {
	files := fstest.MapFS{}
	for _, language := range []string{"de", "fr"} {
		files["register."+language+".txt"] = &fstest.MapFile{Data: []byte("Subject\n\n{{.Link}}")}
		files["reset-password."+language+".txt"] = &fstest.MapFile{Data: []byte("Subject\n\n{{.Link}}")}
		files["address-taken."+language+".txt"] = &fstest.MapFile{Data: []byte("Subject\n\nText")}
		files["account-deleted."+language+".txt"] = &fstest.MapFile{Data: []byte("Subject\n\nText")}
	}

	templates, err := mail.NewTemplates(mail.TemplatesConfig{Product: "Shop", Files: files})
	must(t, err)
	f := newFixture(t, options{change: func(cfg *identity.Config) { cfg.Templates = templates }})
	owner := f.client()
	owner.header.Set("Accept-Language", "ja, de-AT;q=0.8")
	owner.post("/v1/auth/register", object{"email": ada}).expect(202, "")
	invitation := f.mail()
	assert.Equal(t, "de", invitation.Language)
	form := object{"token": tokenIn(t, invitation), "name": "Ada", "password": goodPassword}
	f.client().post("/v1/auth/confirm", form).expect(204, "")

	f.advance(time.Hour)
	stranger := f.client()
	stranger.header.Set("Accept-Language", "fr")
	for _, path := range []string{"/v1/auth/register", "/v1/auth/password/reset"} {
		stranger.post(path, object{"email": ada}).expect(202, "")
		assert.Equal(t, "de", f.mail().Language, path)
	}

	owner.login(ada, goodPassword).expect(200, "")
	assert.Equal(t, "de-AT", owner.get("/v1/me").str("language"))
	owner.post("/v1/me/language", object{"language": "fr\r\nBcc: eve@example.org"}).expect(422, "invalid_request")
	owner.post("/v1/me/language", object{"language": "FR_ca"}).expect(204, "")
	assert.Equal(t, "fr-CA", owner.get("/v1/me").str("language"))
	owner.send("DELETE", "/v1/me", nil).expect(200, "")
	assert.Equal(t, "fr", f.mail().Language)
}

// scriptedMailer returns the errors that are sent to it, one for each attempt.
type scriptedMailer chan error

func (m scriptedMailer) Send(context.Context, mail.Message) error { return <-m }

// Each mail is counted once, with its final result. After a failure, the user can request the mail again immediately.
func TestMailsAreCounted(t *testing.T) {
	mailer := make(scriptedMailer, 2)
	results := make(chan string, 10)
	f := newFixture(t, options{change: func(cfg *identity.Config) {
		cfg.Mailer = mailer
		cfg.OnMail = func(result string) { results <- result }
	}})
	register := func(email string, attempts ...error) (counted []string) {
		for _, err := range attempts {
			mailer <- err
		}

		f.client().post("/v1/auth/register", object{"email": email}).expect(202, "")
		f.services[0].Wait()
		for len(results) > 0 {
			counted = append(counted, <-results)
		}

		return counted
	}
	assert.Equal(t, []string{"failed"}, register(ada, event.ErrConfig))
	assert.Equal(t, []string{"sent"}, register(ada, event.ErrUnavailable, nil))
	assert.Equal(t, []string{"rejected"}, register("typo@example.org", event.ErrInvalid))
}

// takeMails waits for the background tasks, and returns the mails that the test has not yet read.
func (f *fixture) takeMails() (mails []mail.Message) {
	f.settle()
	for len(f.mails) > 0 {
		mails = append(mails, <-f.mails)
	}

	return mails
}

// The process cannot know that a mail was lost, so a user can always request a few. An earlier link stays valid.
func TestLostMailsCanBeRequestedAgain(t *testing.T) {
	f := newFixture(t, options{})
	requestTwiceAMinute := func(path string) (mails []mail.Message) {
		for i := range 30 {
			f.client().post(path, object{"email": ada}).expect(202, "")
			mails = append(mails, f.takeMails()...)
			require.Len(t, mails, min(i/2+1, 3), "%s, request %d", path, i)
			f.advance(30 * time.Second)
		}

		return mails
	}
	invitations := requestTwiceAMinute("/v1/auth/register")
	form := object{"token": tokenIn(t, invitations[0]), "name": "Ada", "password": goodPassword}
	f.client().post("/v1/auth/confirm", form).expect(204, "")

	resets := requestTwiceAMinute("/v1/auth/password/reset")
	const confirm = "/v1/auth/password/reset/confirm"
	f.client().post(confirm, object{"token": tokenIn(t, resets[1]), "new": otherPassword}).expect(204, "")
	f.client().post(confirm, object{"token": tokenIn(t, resets[2]), "new": goodPassword}).expect(422, "token_invalid")
}

func TestSubAddressesShareTheMailLimit(t *testing.T) {
	f, c, _ := newLoggedInFixture(t, options{})
	f.register("victim+a@example.org")
	f.register("victim+b@example.org") // a different account
	for i := range 60 {
		f.client().post("/v1/auth/register", object{"email": fmt.Sprintf("victim+%d@example.org", i)}).expect(202, "")
	}

	assert.Len(t, f.takeMails(), 1)
	for _, email := range []string{"victim@example.org", "Vic.tim@example.org", "victim@example.net"} {
		f.client().post("/v1/auth/register", object{"email": email}).expect(202, "")
	}

	assert.Equal(t, "victim@example.net", f.mail().To)
	assert.Empty(t, f.takeMails())
	for i := range 5 {
		c.post("/v1/me/email", object{"email": fmt.Sprintf("victim+%d@example.org", i)}).expect(202, "")
		f.advance(time.Minute)
	}

	assert.Len(t, f.takeMails(), 3, "changes of the address")
}
