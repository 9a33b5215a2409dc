//go:build integration || full

package identity_test

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/identity"
	userv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/user/v1"
	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/totp"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// faultyNetwork dials connections to PostgreSQL. A test can disconnect it.
type faultyNetwork struct {
	mu    sync.Mutex
	conns []net.Conn
	down  bool
}

func (n *faultyNetwork) dial(ctx context.Context, network, address string) (net.Conn, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.down {
		return nil, errors.New("the line is cut")
	}

	c, err := (&net.Dialer{}).DialContext(ctx, network, address)
	n.conns = append(n.conns, c)
	return c, err
}

func (n *faultyNetwork) setDown(down bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.down = down
	if down {
		for _, c := range n.conns {
			_ = c.Close()
		}

		n.conns = nil
	}
}

// Without PostgreSQL, every response is 503 and reveals no details. No login succeeds, and no attempt counts as failed.
func TestASVS_16_5_1_FailClosed(t *testing.T) {
	wire := &faultyNetwork{}
	f, c, id := newLoggedInFixture(t, options{network: wire})
	f.user(id) // waits for tasks
	wire.setDown(true)
	for range 10 {
		a := c.post("/v1/auth/login", object{"email": ada, "password": goodPassword}).expect(503, "unavailable")
		if strings.Contains(a.text, "line") || strings.Contains(a.text, "accounts") {
			t.Errorf("the response reveals too much: %s", a.text)
		}
	}

	c.post("/v1/auth/refresh", object{"refreshToken": c.refresh}).expect(503, "unavailable")
	c.post("/v1/auth/password/reset", object{"email": ada}).expect(503, "unavailable")
	c.post("/v1/auth/register", object{"email": ada}).expect(503, "unavailable")
	wire.setDown(false)
	if guard := f.user(id).GetPassword(); guard.GetFailures() != 0 || len(guard.GetOpen()) != 0 {
		t.Errorf("an outage counts as failures: %v", guard)
	}

	f.client().login(ada, goodPassword).expect(200, "")
}

// Without Kafka, users can still register and log in. The changes are published later.
func TestKafkaIsNotNeededToLogIn(t *testing.T) {
	f := newFixture(t, options{})
	f.kafka.setDown(true)
	f.register(ada)
	c := f.client()
	c.login(ada, goodPassword).expect(200, "")
	id := c.get("/v1/me").expect(200, "").str("id")
	if got := f.kafka.eventTypes(id); got != "" {
		t.Errorf("Kafka has %s", got)
	}

	f.kafka.setDown(false)
	must(t, f.services[0].PublishChanges(t.Context()))
	if got := f.kafka.eventTypes(id); got != "UserRegistered" {
		t.Errorf("Kafka has %q", got)
	}
}

// Without Kafka, users can delete their account. They get no receipt, and the erasure is published later.
func TestKafkaIsNotNeededToDeleteAnAccount(t *testing.T) {
	f, c, id := newLoggedInFixture(t, options{})
	f.user(id) // waits for tasks
	f.kafka.setDown(true)
	if a := c.send("DELETE", "/v1/me", nil).expect(202, ""); a.body["erasedAt"] != nil {
		t.Errorf("the response is %s", a.text)
	}

	c.get("/v1/me").expect(401, "unauthenticated")
	f.kafka.setDown(false)
	must(t, f.services[0].PublishChanges(t.Context()))
	if got := f.kafka.eventTypes(id); got != "UserRegistered UserErased" {
		t.Errorf("Kafka has %q", got)
	}
}

// After a restore, an account's version can be lower than the version in Kafka, so the next version has already been
// used for another change. An erasure is recorded nevertheless.
func TestErasureAfterARestore(t *testing.T) {
	f, _, id := newLoggedInFixture(t, options{})
	f.user(id) // waits for tasks
	f.do(id, &userv1.SetRoles{Roles: []string{"clerk"}})
	must(t, f.services[0].PublishChanges(t.Context()))
	_, err := f.pool.Exec(t.Context(), "UPDATE cqrsflow_accounts.users SET version = version - 1 WHERE id = $1", id)
	must(t, err)
	_, err = f.services[0].Forget(t.Context(), id)
	must(t, err)
	if got := f.kafka.eventTypes(id); got != "UserRegistered UserChanged UserErased" {
		t.Errorf("Kafka has %q", got)
	}
}

func TestAChangeOfRolesIsRecordedAfterARestore(t *testing.T) {
	f, _, id := newLoggedInFixture(t, options{})
	f.user(id) // waits for tasks
	f.do(id, &userv1.SetRoles{Roles: []string{"admin"}})
	must(t, f.services[0].PublishChanges(t.Context()))
	_, err := f.pool.Exec(t.Context(), "UPDATE cqrsflow_accounts.users SET version = version - 2 WHERE id = $1", id)
	must(t, err)
	f.advance(time.Second)

	f.do(id, &userv1.SetRoles{Roles: []string{"clerk"}})
	must(t, f.services[0].PublishChanges(t.Context()))

	if got, want := f.kafka.eventTypes(id), "UserRegistered UserChanged UserChanged"; got != want {
		t.Errorf("Kafka has %q, want %q", got, want)
	}
}

// The seeds of second factors are re-encrypted with a new key, so that the old key can be removed.
func TestOldKeysRetire(t *testing.T) {
	parse := func(text string) secret.Keys {
		k, err := secret.ParseKeys(text)
		must(t, err)
		return k
	}
	a := "a:" + strings.Repeat("a", 43)
	z := "z:" + strings.Repeat("z", 42) + "w"
	keys := []secret.Keys{parse(a), parse(z + "," + a), parse(z)}
	f, c, id := newLoggedInFixture(t, options{
		instances: 3,
		change:    func(cfg *identity.Config) { cfg.Secrets, keys = keys[0], keys[1:] },
	})
	seed, _ := c.enrol()
	f.advance(time.Minute)
	in := func(instance int) response {
		c.instance, c.cookies = instance, nil
		f.advance(time.Minute)
		challenge := c.login(ada, goodPassword).expect(200, "").str("challenge")
		return c.post("/v1/auth/mfa", object{"challenge": challenge, "code": totp.Code(seed, f.now())})
	}
	must(t, f.services[1].CleanUp(t.Context())) // the service may have done so by itself before
	if sealed := f.user(id).GetTotp().GetSeed(); !strings.HasPrefix(sealed, "z.") {
		t.Errorf("the seed is encrypted with another key than z: %.2s", sealed)
	}

	in(1).expect(200, "")
	in(2).expect(200, "")
}

// Operators remove an old key after this message, so it must not be logged while a seed cannot be decrypted.
func TestRotationIsNotReportedWithAnUnreadableSeed(t *testing.T) {
	const message = "the current key encrypts all second factors"
	keys := []string{
		"a:" + strings.Repeat("a", 43),
		"z:" + strings.Repeat("z", 42) + "w,y:" + strings.Repeat("y", 42) + "w",
	}
	f, c, _ := newLoggedInFixture(t, options{instances: 2, change: func(cfg *identity.Config) {
		parsed, err := secret.ParseKeys(keys[0])
		must(t, err)
		cfg.Secrets, keys = parsed, keys[1:]
	}})
	poll.Until(t, "the first cleanup has ended", func() bool { return strings.Contains(f.log.String(), message) })

	c.enrol()
	must(t, f.services[1].CleanUp(t.Context()))
	_, later, found := strings.Cut(f.log.String(), "the key of a second factor is not configured")
	if !found || strings.Contains(later, message) {
		t.Errorf("want an error without a later report of success, got:\n%s", f.log)
	}
}

// interrupted verifies passwords, and calls then before it returns.
type interrupted struct {
	identity.Passwords
	then func()
}

func (i interrupted) Verify(ctx context.Context, plain secret.Text, phc string) (bool, error) {
	defer i.then()
	return i.Passwords.Verify(ctx, plain, phc)
}

// If PostgreSQL becomes unavailable while a password is verified, the login fails. A correct password then does not
// count as an attempt, but a wrong password still counts as a failure.
func TestOutageDuringAnAttempt(t *testing.T) {
	wire := &faultyNetwork{}
	var cut atomic.Bool
	f, _, id := newLoggedInFixture(t, options{network: wire, change: func(cfg *identity.Config) {
		cfg.Passwords = interrupted{cfg.Passwords, func() {
			if cut.CompareAndSwap(true, false) {
				wire.setDown(true)
			}
		}}
	}})
	f.user(id) // waits for tasks
	for _, tc := range []struct {
		plain, code string
		status      int
		counted     int
	}{{goodPassword, "unavailable", 503, 0}, {otherPassword, "invalid_credentials", 401, 1}} {
		cut.Store(true)
		f.client().login(ada, tc.plain).expect(tc.status, tc.code)
		wire.setDown(false)
		guard := f.user(id).GetPassword()
		if n := int(guard.GetFailures()) + len(guard.GetOpen()); n != tc.counted {
			t.Errorf("after %d, %d attempts count, want %d: %v", tc.status, n, tc.counted, guard)
		}
	}
}
