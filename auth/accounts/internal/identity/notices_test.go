//go:build integration || full

package identity_test

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/identity"
	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/mail"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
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

// failingMailer returns an error for all notices, and passes other mails on.
type failingMailer struct {
	mail.Mailer
	err      error
	failures atomic.Int32
}

func (m *failingMailer) Send(ctx context.Context, message mail.Message) error {
	if !strings.HasPrefix(message.Subject, "Your account") {
		return m.Mailer.Send(ctx, message)
	}

	m.failures.Add(1)
	return m.err
}

// noticeOutage is a fixture with a logged-in user, whose process cannot send notices.
type noticeOutage struct {
	*fixture
	owner  *client
	id     string
	mailer *failingMailer
	// healthy configures a process that can send notices.
	healthy identity.Config
}

func newNoticeOutage(t *testing.T, err error) *noticeOutage {
	o := &noticeOutage{mailer: &failingMailer{err: err}}
	o.fixture, o.owner, o.id = newLoggedInFixture(t, options{change: func(cfg *identity.Config) {
		o.healthy = *cfg
		o.mailer.Mailer = cfg.Mailer
		cfg.Mailer = o.mailer
	}})
	return o
}

func (o *noticeOutage) awaitFailures(count int32) {
	poll.Until(o.t, "the notices have failed", func() bool { return o.mailer.failures.Load() >= count })
	o.settle()
}

func (o *noticeOutage) changePassword() {
	o.owner.post("/v1/auth/password", object{"current": goodPassword, "new": otherPassword}).expect(204, "")
}

func (f *fixture) storedNotices() (count int) {
	must(f.t, f.pool.QueryRow(f.t.Context(), "SELECT count(*) FROM cqrsflow_accounts.notices").Scan(&count))
	return count
}

// A thief changes the password and the address, and deletes the account, while no mail can be sent. Another process,
// which shares only the database with the first, sends each notice later, to the address that the account had.
func TestNoticesSurviveAnOutageAndTheirProcess(t *testing.T) {
	o := newNoticeOutage(t, event.ErrConfig)
	o.changePassword()
	o.owner.post("/v1/me/email", object{"email": newAddress}).expect(202, "")
	o.owner.post("/v1/auth/email/confirm", object{"token": o.nextToken()}).expect(204, "")
	o.owner.send("DELETE", "/v1/me", nil).expect(200, "")
	o.awaitFailures(3)
	o.stop()

	successor, err := identity.New(o.healthy)
	must(t, err)
	var running sync.WaitGroup
	t.Cleanup(func() { running.Wait(); successor.Wait() })
	o.advance(time.Minute)
	running.Go(func() { assert.NoError(t, successor.Run(t.Context())) })

	var got []string
	for range 3 {
		m := o.nextMail(o.notices)
		_, what, _ := strings.Cut(m.Subject, ": ")
		got = append(got, m.To+": "+what)
	}

	assert.ElementsMatch(t, []string{
		ada + ": the password was changed", ada + ": it has another address now", newAddress + ": it was deleted",
	}, got)
	poll.Until(t, "the addresses are deleted", func() bool { return o.storedNotices() == 0 })
}

func TestUndeliverableNoticesAreDeleted(t *testing.T) {
	t.Run("at once if the server rejects the recipient", func(t *testing.T) {
		o := newNoticeOutage(t, event.ErrInvalid)
		o.changePassword()
		o.awaitFailures(1)
		assert.Zero(t, o.storedNotices())
	})

	t.Run("after three days", func(t *testing.T) {
		o := newNoticeOutage(t, event.ErrConfig)
		o.changePassword()
		o.advance(71 * time.Hour)
		must(t, o.services[0].CleanUp(t.Context()))
		require.Equal(t, 1, o.storedNotices())

		o.advance(2 * time.Hour)
		must(t, o.services[0].CleanUp(t.Context()))
		assert.Zero(t, o.storedNotices())
	})

	t.Run("if an operator erases the user", func(t *testing.T) {
		o := newNoticeOutage(t, event.ErrConfig)
		o.changePassword()
		_, err := o.services[0].Forget(t.Context(), o.id)
		must(t, err)
		assert.Zero(t, o.storedNotices())
	})
}
