//go:build integration || full

package identity_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/domain/user"
	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/totp"
)

const bob = "bob@example.org"

// resetPassword requests a reset link, and sets the password with it.
func (c *client) resetPassword(email, plain string) {
	c.fixture.t.Helper()
	c.access = ""
	c.post("/v1/auth/password/reset", object{"email": email}).expect(202, "")
	c.post("/v1/auth/password/reset/confirm", object{"token": c.fixture.nextToken(), "new": plain}).expect(204, "")
}

// repeatOldPassword sends a wrong password every second for two minutes, and then after each delay for a day. The clock
// stops at the last attempt.
func (c *client) repeatOldPassword(email, old string) {
	c.fixture.t.Helper()
	for i := range 120 + 96 {
		if i < 120 {
			c.fixture.advance(time.Second)
		} else {
			c.fixture.advance(user.Attempts.MaxDelay)
		}

		assert.Contains(c.fixture.t, []int{401, 429}, c.login(email, old).status)
	}

	c.fixture.settle()
}

// A device that repeats an old password locks out neither the other users at its address, nor the other known devices
// of its owner.
func TestStaleDeviceLocksNobodyOut(t *testing.T) {
	for name, keepsCookie := range map[string]bool{"known device": true, "unknown device": false} {
		t.Run(name, func(t *testing.T) {
			f, owner, _ := newLoggedInFixture(t, options{})
			f.register(bob)
			colleague := f.client()
			colleague.login(bob, goodPassword).expect(200, "")
			stale := f.client()
			stale.login(ada, goodPassword).expect(200, "")
			if !keepsCookie {
				stale.cookies = nil
			}

			f.settle()
			owner.post("/v1/auth/password", object{"current": goodPassword, "new": otherPassword}).expect(204, "")
			stale.repeatOldPassword(ada, goodPassword)

			colleague.login(bob, goodPassword).expect(200, "")
			f.client().login(bob, goodPassword).expect(200, "") // the colleague's new browser
			f.settle()
			assert.Equal(t, 20-4, f.client().spray("victim", 30), "the stale device counts as four failures")
			owner.login(ada, otherPassword).expect(200, "")
		})
	}
}

// A reset removes all known devices. The browser that has reset the password can log in nevertheless.
func TestStaleDeviceAfterAReset(t *testing.T) {
	f, stale, _ := newLoggedInFixture(t, options{})
	f.settle()
	owner := f.client()
	owner.resetPassword(ada, otherPassword)
	stale.repeatOldPassword(ada, goodPassword)

	f.client().login(ada, otherPassword).expect(429, "too_many_attempts")
	owner.login(ada, otherPassword).expect(200, "")
}

// While an address is delayed, a known device there can still log in with both factors.
func TestKnownDeviceAtADelayedAddress(t *testing.T) {
	f, colleague, _ := newLoggedInFixture(t, options{})
	seed, _ := colleague.enrol()
	f.advance(time.Minute)
	f.client().spray("victim", 30)
	f.client().login(ada, goodPassword).expect(429, "too_many_attempts")

	colleague.login(ada, otherPassword).expect(401, "invalid_credentials")
	challenge := colleague.login(ada, goodPassword).expect(200, "").str("challenge")
	colleague.post("/v1/auth/mfa", object{"challenge": challenge, "code": totp.Code(seed, f.now())}).expect(200, "")
}

// The typing errors of users who then log in do not add up at their address.
func TestCorrectedErrorsDoNotDelayAnAddress(t *testing.T) {
	f, _, _ := newLoggedInFixture(t, options{})
	for range 3 {
		f.client().login(ada, otherPassword).expect(401, "invalid_credentials")
	}

	f.client().login(ada, goodPassword).expect(200, "")
	f.settle()
	assert.Equal(t, 20, f.client().spray("victim", 30))
}

// Attempts from a delayed address neither count at the account nor restart its delay.
func TestDelayedAddressDoesNotDelayAnAccount(t *testing.T) {
	f, _, _ := newLoggedInFixture(t, options{})
	owner := f.client()
	owner.source = "198.51.100.1:1"
	for range user.Attempts.DelayAfter {
		owner.login(ada, otherPassword).expect(401, "invalid_credentials")
	}

	f.advance(user.Attempts.InitialDelay)
	attacker := f.client()
	attacker.spray("victim", 30)
	attacker.login(ada, otherPassword).expect(429, "too_many_attempts")
	f.settle()
	owner.login(ada, goodPassword).expect(200, "")
}
