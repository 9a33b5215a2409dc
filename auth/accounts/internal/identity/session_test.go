//go:build integration || full

package identity_test

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/identity"
	userv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/user/v1"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
)

const (
	day  = 24 * time.Hour
	year = 365 * day
)

func longestSessions(cfg *identity.Config) {
	cfg.SessionLifetime = year
	cfg.SessionIdle = year
}

// present sends a refresh token, and does not store the response.
func (c *client) present(refreshToken string) response {
	c.fixture.t.Helper()
	return c.post("/v1/auth/refresh", object{"refreshToken": refreshToken})
}

// refreshTokens replaces the tokens of the client.
func (c *client) refreshTokens() {
	c.fixture.t.Helper()
	c.storeTokens(c.present(c.refresh).expect(200, ""))
}

// advanceAndCleanUp moves the clock, and runs the cleanup that would have run in the meantime.
func (f *fixture) advanceAndCleanUp(d time.Duration) {
	f.t.Helper()
	f.advance(d)
	require.NoError(f.t, f.services[0].CleanUp(f.t.Context()))
}

func TestSessionsLastAtMostAYear(t *testing.T) {
	var valid identity.Config
	f, c, _ := newLoggedInFixture(t, options{change: func(cfg *identity.Config) {
		longestSessions(cfg)
		valid = *cfg
	}})
	f.advanceAndCleanUp(year - time.Second)
	c.refreshTokens()
	assert.Len(t, c.get("/v1/auth/sessions").expect(200, "").body["items"], 1)

	f.advance(time.Second)
	c.get("/v1/me").expect(401, "unauthenticated")
	c.present(c.refresh).expect(401, "refresh_token_invalid")

	longerLifetime, longerIdle := valid, valid
	longerLifetime.SessionLifetime += time.Second
	longerIdle.SessionIdle += time.Second
	for _, cfg := range []identity.Config{longerLifetime, longerIdle} {
		_, err := identity.New(cfg)
		assert.ErrorIs(t, err, event.ErrConfig)
	}
}

func TestLostResponseToARefresh(t *testing.T) {
	// setUp returns a client that has lost a response twice, and the first refresh token that it did not receive.
	setUp := func(t *testing.T) (*client, string) {
		t.Helper()
		f, c, _ := newLoggedInFixture(t, options{change: longestSessions})
		lost := c.present(c.refresh).expect(200, "").str("refreshToken")
		f.advance(11 * time.Second)
		require.NotEqual(t, lost, c.present(c.refresh).expect(200, "").str("refreshToken"))
		f.advanceAndCleanUp(100 * day)
		return c, lost
	}
	requireEnded := func(c *client) {
		c.fixture.t.Helper()
		c.get("/v1/me").expect(401, "unauthenticated")
		c.present(c.refresh).expect(401, "refresh_token_invalid")
	}

	t.Run("the client stays logged in", func(t *testing.T) {
		c, _ := setUp(t)
		c.refreshTokens()
		c.refreshTokens()
		c.get("/v1/me").expect(200, "")
	})
	t.Run("an invalidated successor ends the session", func(t *testing.T) {
		c, lost := setUp(t)
		c.refreshTokens()
		c.present(lost).expect(401, "refresh_token_invalid")
		requireEnded(c)
	})
	t.Run("a retry after the use of the successor ends the session", func(t *testing.T) {
		c, _ := setUp(t)
		first := c.refresh
		c.refreshTokens()
		c.refreshTokens()
		c.present(first).expect(401, "refresh_token_invalid")
		requireEnded(c)
	})
	t.Run("a retry does not undo a logout", func(t *testing.T) {
		c, _ := setUp(t)
		first := c.refresh
		c.refreshTokens()
		c.post("/v1/auth/logout", nil).expect(204, "")
		c.fixture.advance(time.Minute)
		c.present(first).expect(401, "refresh_token_invalid")
	})
}

// Browser tabs that refresh at the same time get the same refresh token, from any process. In the first iteration they
// present the current token, and in the second they repeat a request whose responses were lost.
func TestConcurrentRefreshesGetOneSuccessor(t *testing.T) {
	f, c, _ := newLoggedInFixture(t, options{instances: 2})
	responses := make([]response, 4)
	for range 2 {
		f.advance(time.Minute)
		var tabs sync.WaitGroup
		for i := range responses {
			tab := f.client()
			tab.instance = i % 2
			tabs.Go(func() { responses[i] = tab.present(c.refresh) })
		}

		tabs.Wait()
		for _, r := range responses {
			require.Equal(t, responses[0].str("refreshToken"), r.expect(200, "").str("refreshToken"))
		}
	}

	c.storeTokens(responses[0])
	c.refreshTokens()
}

// An old session is no recent login, and a lock or an erasure ends it for good.
func TestLongSessionsKeepTheOtherRules(t *testing.T) {
	f, c, id := newLoggedInFixture(t, options{change: longestSessions})
	f.advanceAndCleanUp(100 * day)
	c.refreshTokens()
	c.post("/v1/auth/mfa/totp", object{}).expect(403, "reauthentication_required")
	c.post("/v1/me/email", object{"email": "eve@example.org"}).expect(403, "reauthentication_required")
	c.send("DELETE", "/v1/me", nil).expect(403, "reauthentication_required")

	f.do(id, &userv1.LockUser{Reason: "reported_stolen"})
	f.do(id, &userv1.UnlockUser{})
	f.advance(100 * day)
	c.present(c.refresh).expect(401, "refresh_token_invalid")

	c.login(ada, goodPassword).expect(200, "")
	f.do(id, &userv1.ForgetUser{})
	c.present(c.refresh).expect(401, "refresh_token_invalid")
}

// An idle client needs the key that has signed its refresh token, and the log says for how long. One refresh moves the
// client to the new key.
func TestSessionsSurviveTheRotationOfKeys(t *testing.T) {
	oldKey := "a:" + strings.Repeat("a", 43)
	newKey := "z:" + strings.Repeat("z", 42) + "w"
	keys := []string{oldKey, newKey + "," + oldKey, newKey}
	f, c, _ := newLoggedInFixture(t, options{instances: 3, change: func(cfg *identity.Config) {
		longestSessions(cfg)
		parsed, err := secret.ParseKeys(keys[0])
		require.NoError(t, err)
		cfg.Secrets = parsed
		keys = keys[1:]
	}})
	require.NoError(t, f.services[1].CleanUp(t.Context()))
	assert.Contains(t, f.log.String(), `"keepOlderFor":"8760h0m0s"`)

	f.advance(100 * day)
	c.instance = 1
	c.refreshTokens()
	c.instance = 2
	c.refreshTokens()
}

// The browser must still be known at the login that follows the longest session.
func TestDeviceCookieOutlastsEachSession(t *testing.T) {
	f, c, _ := newLoggedInFixture(t, options{})
	device := c.cookies[0].Value
	f.services[0].Wait() // The device is remembered after the response.
	renewed := c.login(ada, goodPassword).expect(200, "").header.Get("Set-Cookie")
	assert.Contains(t, renewed, device)
	assert.Greater(t, c.cookies[0].MaxAge, int(year.Seconds()))
}
