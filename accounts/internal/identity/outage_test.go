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

	"github.com/cqrsflow/cqrsflow/accounts/internal/identity"
	"github.com/cqrsflow/cqrsflow/accounts/internal/totp"
	"github.com/cqrsflow/cqrsflow/internal/security/secret"
	userv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/accounts/user/v1"
)

// faultyNetwork dials connections to PostgreSQL. A test can disconnect it.
type line struct {
	mu    sync.Mutex
	conns []net.Conn
	down  bool
}

func (l *line) dial(ctx context.Context, network, address string) (net.Conn, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.down {
		return nil, errors.New("the line is cut")
	}

	c, err := (&net.Dialer{}).DialContext(ctx, network, address)
	l.conns = append(l.conns, c)
	return c, err
}

func (l *line) cut(down bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.down = down
	if down {
		for _, c := range l.conns {
			_ = c.Close()
		}

		l.conns = nil
	}
}

// Without PostgreSQL, every response is 503 and reveals no details. No login succeeds, and no attempt counts as failed.
func TestASVS_16_5_1_FailClosed(t *testing.T) {
	wire := &line{}
	b, c, id := joined(t, options{line: wire})
	b.user(id) // waits for tasks
	wire.cut(true)
	for range 10 {
		a := c.post("/v1/auth/login", object{"email": ada, "password": good}).is(503, "unavailable")
		if strings.Contains(a.text, "line") || strings.Contains(a.text, "accounts") {
			t.Errorf("the answer reveals too much: %s", a.text)
		}
	}

	c.post("/v1/auth/refresh", object{"refreshToken": c.refresh}).is(503, "unavailable")
	c.post("/v1/auth/password/reset", object{"email": ada}).is(503, "unavailable")
	c.post("/v1/auth/register", object{"email": ada}).is(503, "unavailable")
	wire.cut(false)
	if guard := b.user(id).GetPassword(); guard.GetFailures() != 0 || len(guard.GetOpen()) != 0 {
		t.Errorf("an outage counts as failures: %v", guard)
	}

	b.client().login(ada, good).is(200, "")
}

// Without Kafka, users can still register and log in. The changes are published later.
func TestKafkaIsNotNeededToLogIn(t *testing.T) {
	b := newBed(t, options{})
	b.kafka.stop(true)
	b.join(ada)
	c := b.client()
	c.login(ada, good).is(200, "")
	id := c.get("/v1/me").is(200, "").str("id")
	if got := b.kafka.of(id); got != "" {
		t.Errorf("Kafka has %s", got)
	}

	b.kafka.stop(false)
	must(t, b.services[0].PublishChanges(t.Context()))
	if got := b.kafka.of(id); got != "UserRegistered" {
		t.Errorf("Kafka has %q", got)
	}
}

// Without Kafka, users can delete their account. They get no receipt, and the erasure is published later.
func TestKafkaIsNotNeededToLeave(t *testing.T) {
	b, c, id := joined(t, options{})
	b.user(id) // waits for tasks
	b.kafka.stop(true)
	if a := c.send("DELETE", "/v1/me", nil).is(202, ""); a.body["erasedAt"] != nil {
		t.Errorf("the answer is %s", a.text)
	}

	c.get("/v1/me").is(401, "unauthenticated")
	b.kafka.stop(false)
	must(t, b.services[0].PublishChanges(t.Context()))
	if got := b.kafka.of(id); got != "UserRegistered UserErased" {
		t.Errorf("Kafka has %q", got)
	}
}

// After a restore, an account's version can be lower than the version in Kafka, so the next version has already been
// used for another change. An erasure is recorded nevertheless.
func TestErasureAfterARestore(t *testing.T) {
	b, _, id := joined(t, options{})
	b.user(id) // waits for tasks
	b.do(id, &userv1.SetRoles{Roles: []string{"clerk"}})
	must(t, b.services[0].PublishChanges(t.Context()))
	_, err := b.pool.Exec(t.Context(), "UPDATE cqrsflow_accounts.users SET version = version - 1 WHERE id = $1", id)
	must(t, err)
	_, err = b.services[0].Forget(t.Context(), id)
	must(t, err)
	if got := b.kafka.of(id); got != "UserRegistered UserChanged UserErased" {
		t.Errorf("Kafka has %q", got)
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
	b, c, id := joined(t, options{
		instances: 3,
		change:    func(cfg *identity.Config) { cfg.Secrets, keys = keys[0], keys[1:] },
	})
	seed, _ := c.enrol()
	b.pass(time.Minute)
	in := func(instance int) answer {
		c.instance, c.cookies = instance, nil
		b.pass(time.Minute)
		challenge := c.login(ada, good).is(200, "").str("challenge")
		return c.post("/v1/auth/mfa", object{"challenge": challenge, "code": totp.Code(seed, b.now())})
	}
	must(t, b.services[1].CleanUp(t.Context())) // the service may have done so by itself before
	if sealed := b.user(id).GetTotp().GetSeed(); !strings.HasPrefix(sealed, "z.") {
		t.Errorf("the seed is encrypted with another key than z: %.2s", sealed)
	}

	in(1).is(200, "")
	in(2).is(200, "")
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
	wire := &line{}
	var cut atomic.Bool
	b, _, id := joined(t, options{line: wire, change: func(cfg *identity.Config) {
		cfg.Passwords = interrupted{cfg.Passwords, func() {
			if cut.CompareAndSwap(true, false) {
				wire.cut(true)
			}
		}}
	}})
	b.user(id) // waits for tasks
	for _, tc := range []struct {
		plain, code string
		status      int
		counted     int
	}{{good, "unavailable", 503, 0}, {other, "invalid_credentials", 401, 1}} {
		cut.Store(true)
		b.client().login(ada, tc.plain).is(tc.status, tc.code)
		wire.cut(false)
		guard := b.user(id).GetPassword()
		if n := int(guard.GetFailures()) + len(guard.GetOpen()); n != tc.counted {
			t.Errorf("after %d, %d attempts count, want %d: %v", tc.status, n, tc.counted, guard)
		}
	}
}
