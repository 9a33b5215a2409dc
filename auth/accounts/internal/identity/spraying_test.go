//go:build integration || full

package identity_test

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/domain/source"
	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/totp"
)

// spray tries one password on n accounts, whose addresses begin with prefix. It returns the number of passwords that
// were verified.
func (c *client) spray(prefix string, n int) (verified int) {
	c.fixture.t.Helper()
	for i := range n {
		a := c.post("/v1/auth/login", object{
			"email":    fmt.Sprintf("%s-%d@example.org", prefix, i),
			"password": otherPassword,
		})
		if a.status == 401 {
			verified++
		} else {
			a.expect(429, "too_many_attempts")
		}
	}

	return verified
}

func TestSprayingIsLimited(t *testing.T) {
	f := newFixture(t, options{})
	assert.Equal(t, 20, f.client().spray("victim", 60))

	f.advance(time.Second)
	assert.Equal(t, 1, f.client().spray("later", 5), "after the first delay")
}

// An attacker uses an own account after every 19 guesses. Of 190 guesses, no more are verified than without that.
func TestOwnAccountDoesNotHelpSpraying(t *testing.T) {
	for name, useOwnAccount := range map[string]func(f *fixture, c *client, i int){
		"login from a known device": func(_ *fixture, c *client, _ int) { c.login(ada, goodPassword).expect(200, "") },
		"login from a new device":   func(f *fixture, _ *client, _ int) { f.client().login(ada, goodPassword) },
		"wrong and correct password": func(_ *fixture, c *client, _ int) {
			c.login(ada, otherPassword).expect(401, "invalid_credentials")
			c.login(ada, goodPassword).expect(200, "")
		},
		"refresh": func(_ *fixture, c *client, _ int) {
			c.storeTokens(c.post("/v1/auth/refresh", object{"refreshToken": c.refresh}).expect(200, ""))
		},
		"password change": func(_ *fixture, c *client, _ int) {
			c.post("/v1/auth/password", object{"current": goodPassword, "new": goodPassword}).expect(204, "")
		},
		"password reset": func(_ *fixture, c *client, _ int) { c.resetPassword(ada, goodPassword) },
		"registration": func(f *fixture, c *client, i int) {
			email := fmt.Sprintf("victim%d-0@example.org", i) // an address that has just been tried
			f.register(email)
			c.login(email, goodPassword)
		},
	} {
		t.Run(name, func(t *testing.T) {
			f, attacker, _ := newLoggedInFixture(t, options{})
			verified := 0
			for i := range 10 {
				f.settle()
				verified += attacker.spray(fmt.Sprint("victim", i), 19)
				useOwnAccount(f, attacker, i)
			}

			assert.Equal(t, 20, verified)
		})
	}
}

func TestOwnSecondFactorDoesNotHelpSpraying(t *testing.T) {
	f, attacker, _ := newLoggedInFixture(t, options{})
	_, recovery := attacker.enrol()
	verified := 0
	for i := range 10 {
		f.settle()
		verified += attacker.spray(fmt.Sprint("victim", i), 19)
		challenge := attacker.login(ada, goodPassword).expect(200, "").str("challenge")
		attacker.post("/v1/auth/mfa", object{"challenge": challenge, "code": recovery[i]}).expect(200, "")
	}

	assert.Equal(t, 20, verified)
}

// An attacker who knows a password cannot clear the address's wrong codes by giving that password again.
func TestPasswordDoesNotClearWrongCodes(t *testing.T) {
	f, owner, _ := newLoggedInFixture(t, options{})
	seed, _ := owner.enrol()
	attacker := f.client()
	for range 3 {
		challenge := attacker.login(ada, goodPassword).expect(200, "").str("challenge")
		outdated := totp.Code(seed, f.now().Add(-time.Hour))
		form := object{"challenge": challenge, "code": outdated}
		attacker.post("/v1/auth/mfa", form).expect(401, "invalid_credentials")
	}

	attacker.login(ada, goodPassword).expect(200, "")
	f.settle()
	assert.Equal(t, 20-3, attacker.spray("victim", 30))
}

// A device cookie exempts only the account that it has logged in to, even in parallel requests.
func TestDeviceCookieGivesNoGuessesAtOtherAccounts(t *testing.T) {
	var verified atomic.Int64
	f, attacker, _ := newLoggedInFixture(t, twoInstances(&verified))
	f.register(bob)
	f.client().login(bob, goodPassword).expect(200, "")
	f.settle()

	verified.Store(0)
	f.sendParallel(guesses(100), func(i int, c *client) response {
		c.source = attacker.source
		c.cookies = slices.Clone(attacker.cookies)
		return c.login(fmt.Sprintf("victim-%d@example.org", i), otherPassword)
	})
	f.settle()
	attacker.spray("rest", 20) // in case a slow machine has responded with 503
	assert.LessOrEqual(t, verified.Load(), int64(20))
	attacker.login(bob, goodPassword).expect(429, "too_many_attempts")
	attacker.login(ada, goodPassword).expect(200, "")
}

// Changing the address within a /64 gains nothing, and changing the /64 within a /48 gains a limited number of guesses.
func TestSprayingFromIPv6Prefixes(t *testing.T) {
	f := newFixture(t, options{})
	victims := 0
	sprayFrom := func(format string, n int) (verified int) {
		for i := range n {
			c := f.client()
			c.source = fmt.Sprintf(format, i)
			victims++
			verified += c.spray(fmt.Sprint("victim", victims), 1)
		}

		return verified
	}

	assert.Equal(t, source.Attempts.DelayAfter, sprayFrom("[2001:db8:1::%04x]:1234", 30), "one /64")
	assert.Equal(t, source.SiteAttempts.DelayAfter, sprayFrom("[2001:db8:2:%04x::]:1234", 220), "one /48")
	assert.Equal(t, 1, sprayFrom("[2001:db8:3:%04x::]:1234", 1), "another /48")
}
