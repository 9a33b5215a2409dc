package proxy_test

import (
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/cqrsflow/cqrsflow/gateway/internal/proxy"
)

// A request that cannot be repeated must not meet a connection that the backend is about to close. So it does not use
// the long-lived connections of queries, and the gateway closes its connection first.
func TestChangesUseFreshConnections(t *testing.T) {
	closed := make(chan string, 10)
	backend := httptest.NewUnstartedServer(http.HandlerFunc(echo))
	backend.Config.ConnState = func(conn net.Conn, state http.ConnState) {
		if state == http.StateClosed {
			closed <- conn.RemoteAddr().String()
		}
	}
	backend.Start()
	t.Cleanup(backend.Close)
	f := newFixture(t, func(c *proxy.Config) { c.Table = tableTo(backend.URL) })

	query := f.send("GET", "/x", "").echo(t).Remote
	change := f.send("POST", "/x", "{}").echo(t).Remote
	assert.NotEqual(t, query, change, "the POST has used the connection of the GET")

	select {
	case addr := <-closed:
		assert.Equal(t, change, addr)
	case <-time.After(testTimeout):
		t.Fatal("the gateway keeps the idle connection of a POST")
	}
}

// net/http would repeat a request with an idempotency key and without a body if a reused connection breaks.
func TestAnIdempotencyKeyAloneCausesNoRetry(t *testing.T) {
	var requests atomic.Int64
	f := newFixture(t, func(c *proxy.Config) {
		c.Table = tableTo(startBackend(t, func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/crash" {
				requests.Add(1)
				panic(http.ErrAbortHandler)
			}

			echo(w, r)
		}))
	})
	for _, name := range []string{"Idempotency-Key", "X-Idempotency-Key"} {
		arrived := f.send("POST", "/x", "", name, "k-1").echo(t) // leaves a connection to reuse
		assert.Equal(t, []string{"k-1"}, arrived.Header[name])

		got := f.send("POST", "/crash", "", name, "k-2")
		assert.GreaterOrEqual(t, got.status, http.StatusBadGateway, name)
		assert.EqualValues(t, 1, requests.Swap(0), name)
	}
}
