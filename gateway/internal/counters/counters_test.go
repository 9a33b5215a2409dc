package counters_test

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/gateway/internal/counters"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

func TestThreeGatewaysLetExactlyTheLimitPass(t *testing.T) {
	t.Parallel()
	for _, spread := range [][3]int{{30, 0, 0}, {10, 10, 10}, {4, 3, 3}, {9, 1, 1}, {1, 1, 50}, {100, 100, 100}} {
		t.Run(fmt.Sprint(spread), func(t *testing.T) {
			c := newCluster(t)
			gateways := c.threeGateways()
			total := spread[0] + spread[1] + spread[2]
			for window := range 3 {
				statuses := make(chan int, total)
				var requests sync.WaitGroup
				for i, g := range gateways {
					for range spread[(i+window)%len(spread)] {
						requests.Go(func() { statuses <- g.get("/shared").Code })
					}
				}

				requests.Wait()
				close(statuses)
				got := map[int]int{http.StatusTooManyRequests: 0}
				for status := range statuses {
					got[status]++
				}

				want := map[int]int{http.StatusOK: 10, http.StatusTooManyRequests: total - 10}
				assert.Equal(t, want, got, "statuses in window %d", window)
				c.advance(time.Hour + 2*time.Minute) // The local limit counts a request for up to 1/32 window longer.
			}

			assert.Zero(t, c.fallbacks.Load(), "fallbacks")
		})
	}
}

func TestOnlyRequestsThatTheLocalLimitsAllowCauseAStatement(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		path               string
		passed, statements int
	}{
		{"/local", 2, 0},
		{"/shared", 10, 10},
		{"/both", 2, 2},
	} {
		t.Run(tc.path, func(t *testing.T) {
			c := newCluster(t)
			assert.Equal(t, tc.passed, c.newGateway(c.url, testTimeout).passed(tc.path, 50), "requests that passed")
			assert.EqualValues(t, tc.statements, c.statements.Load(), "statements")
		})
	}
}

// A gateway remembers that a shared limit is exhausted. The rejected requests do not count in the next window.
func TestAnExhaustedLimitRejectsLocallyUntilItsWindowEnds(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	gateways := c.threeGateways()
	require.Equal(t, 9, gateways[0].passed("/shared", 9))
	assert.Contains(t, gateways[1].get("/shared").Header().Get("RateLimit"), `"ten";r=0;`)
	c.advance(50 * time.Minute)

	assert.Zero(t, gateways[2].passed("/shared", 50), "requests that passed")
	assert.EqualValues(t, 11, c.statements.Load(), "statements")
	wait, err := strconv.Atoi(gateways[2].get("/shared").Header().Get("Retry-After"))
	require.NoError(t, err)
	assert.InDelta(t, 600, wait, testTimeout.Seconds(), "Retry-After")

	c.advance(time.Duration(wait) * time.Second)
	assert.Equal(t, 10, gateways[2].passed("/shared", 50), "requests that passed after Retry-After")
}

func TestTheLinesOfABatchCount(t *testing.T) {
	t.Parallel()
	gateways := newCluster(t).threeGateways()
	require.Equal(t, http.StatusOK, gateways[0].postBatch(7).Code)
	assert.Equal(t, 3, gateways[1].passed("/shared", 10))
}

func TestTheLocalLimitAppliesWhilePostgreSQLIsDown(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	g := c.newGateway("postgres://nobody@127.0.0.1:1/none", testTimeout)
	assert.Equal(t, 10, g.passed("/shared", 30), "requests that passed")
	assert.EqualValues(t, 10, c.fallbacks.Load(), "fallbacks")
}

func TestTheLocalLimitAppliesWhilePostgreSQLIsSlow(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	g := c.newGateway(c.url, 0)
	pgtest.Exec(t, c.admin, `BEGIN; LOCK cqrsflow_limits.counters`)

	began := time.Now()
	assert.Equal(t, 10, g.passed("/shared", 30), "requests that passed")
	assert.EqualValues(t, 10, c.fallbacks.Load(), "fallbacks")
	assert.LessOrEqual(t, c.statements.Load(), 1+int64(time.Since(began)/time.Second), "one statement in a second")
	assert.ErrorContains(t, counters.Check(t.Context(), connect(t, c.url), pg.Names{}), "takes more than 500ms")

	pgtest.Exec(t, c.admin, `ROLLBACK`)
	poll.Eventually(t, testTimeout, "the gateway counts in PostgreSQL again", func() error {
		c.advance(2 * time.Hour)
		before := c.fallbacks.Load()
		g.passed("/shared", 10)
		if fallbacks := c.fallbacks.Load() - before; fallbacks > 0 {
			return fmt.Errorf("%d fallbacks", fallbacks)
		}

		return nil
	})
}

func TestAClientThatDisconnectsCausesNoFallback(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	c.newGateway(c.url, testTimeout).serve(httptest.NewRequestWithContext(ctx, http.MethodGet, "/shared", nil))
	assert.Zero(t, c.fallbacks.Load(), "fallbacks")
	assert.Equal(t, 1, c.rows(), "counters")
}

func TestCountersRevealNoAddressAndExpire(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	g := c.newGateway(c.url, testTimeout)
	g.get("/shared")

	var key []byte
	require.NoError(t, c.admin.QueryRow(t.Context(), `SELECT key FROM cqrsflow_limits.counters`).Scan(&key))
	assert.NotContains(t, string(key), "192.0.2.1")
	plainHash := sha256.Sum256([]byte("ten 1h0m0s address 192.0.2.1"))
	assert.NotEqual(t, plainHash[:], key, "a hash without a secret can be reversed")

	c.advance(30 * time.Minute)
	other := httptest.NewRequest(http.MethodGet, "/shared", nil)
	other.RemoteAddr = "192.0.2.2:1234"
	g.serve(other)
	g.store.Maintain(t.Context())
	assert.Equal(t, 2, c.rows(), "counters within their windows")

	c.advance(30 * time.Minute)
	g.store.Maintain(t.Context())
	assert.Equal(t, 1, c.rows(), "counters after the first window")
}

// A database that was restored from a dump of the accounts lacks the schema.
func TestALostSchemaIsCreatedAgain(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	g := c.newGateway(c.url, testTimeout)
	pgtest.Exec(t, c.admin, `DROP SCHEMA cqrsflow_limits CASCADE`)
	require.NoError(t, counters.Check(t.Context(), c.admin, pg.Names{}))

	g.store.Maintain(t.Context())
	g.get("/shared")
	assert.Equal(t, 1, c.rows(), "counters")
}

func TestTheGrantsThatCheckNamesAreSufficient(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	user := "gateway_" + strings.ToLower(rand.Text())
	pgtest.Exec(t, c.admin, "CREATE USER "+user+" PASSWORD 'secret'")
	asUser, err := url.Parse(c.url)
	require.NoError(t, err)
	asUser.User = url.UserPassword(user, "secret")
	conn := connect(t, asUser.String())

	assert.ErrorContains(t, counters.Check(t.Context(), conn, pg.Names{Prefix: "other"}), "does not exist yet")
	err = counters.Check(t.Context(), conn, pg.Names{})
	require.ErrorIs(t, err, event.ErrConfig)
	_, grants, _ := strings.Cut(err.Error(), "must run:\n")
	pgtest.Exec(t, c.admin, grants)
	require.NoError(t, counters.Check(t.Context(), conn, pg.Names{}))
	assert.Zero(t, c.rows(), "counters after the check")

	g := c.newGateway(asUser.String(), testTimeout)
	g.passed("/shared", 2)
	assert.Zero(t, c.fallbacks.Load(), "fallbacks")
	c.advance(time.Hour)
	g.store.Maintain(t.Context())
	assert.Zero(t, c.rows(), "counters after their window")
}
