package proxy_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/net/websocket"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/gateway/internal/proxy"
	"github.com/cqrsflow/cqrsflow/internal/access/authn"
	"github.com/cqrsflow/cqrsflow/internal/http/httpserver"
	"github.com/cqrsflow/cqrsflow/internal/http/sse"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// echoSockets returns a WebSocket server that sends each message back. It selects the first subprotocol.
func echoSockets(t *testing.T) websocket.Server {
	t.Helper()
	return websocket.Server{
		Handshake: func(c *websocket.Config, _ *http.Request) error {
			c.Protocol = c.Protocol[:min(1, len(c.Protocol))]
			c.Header = http.Header{"Server": {"billing/1.2"}}
			return nil
		},
		Handler: func(socket *websocket.Conn) { _, _ = io.Copy(socket, socket) },
	}
}

// socketTable returns a table that allows WebSockets at /socket, but not on other paths.
func socketTable(address string) proxy.Table {
	table := serviceTable(address, "")
	socket := proxy.Route{Methods: []string{"GET"}, Path: "/socket", Backend: "service", WebSocket: true}
	table.Routes = append(table.Routes, socket)
	return table
}

// openSocket opens a WebSocket like a page of the gateway's own site.
func (f *fixture) openSocket(path string, protocols ...string) *websocket.Conn {
	f.t.Helper()
	config, err := websocket.NewConfig("ws://"+f.addr+path, f.url)
	require.NoError(f.t, err)
	config.Protocol = protocols
	config.Header.Set("Accept-Encoding", "gzip")
	socket, err := config.DialContext(f.t.Context())
	require.NoError(f.t, err)
	f.t.Cleanup(func() { _ = socket.Close() })
	require.NoError(f.t, socket.SetDeadline(time.Now().Add(2*testTimeout)))
	return socket
}

// handshake sends a handshake with additional header lines, and closes the connection after the response.
func (f *fixture) handshake(path string, lines ...string) response {
	f.t.Helper()
	return rawRequest(f.t, f.addr, strings.Join(slices.Concat([]string{
		"GET " + path + " HTTP/1.1", "Host: shop.example", "Connection: keep-alive, Upgrade", "Upgrade: WebSocket",
		"Sec-WebSocket-Version: 13", "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==",
	}, lines, []string{"", ""}), "\r\n"))
}

func expectEcho(t *testing.T, socket *websocket.Conn) {
	t.Helper()
	require.NoError(t, websocket.Message.Send(socket, "hello"))
	var got string
	require.NoError(t, websocket.Message.Receive(socket, &got))
	assert.Equal(t, "hello", got)
}

// expectClosed waits until the gateway closes the socket, and fails if a message arrives.
func expectClosed(t *testing.T, socket *websocket.Conn) {
	t.Helper()
	var got string
	err := websocket.Message.Receive(socket, &got)
	require.Error(t, err, "the socket has received %q", got)
	require.NotErrorIs(t, err, os.ErrDeadlineExceeded)
}

func expectOpenStreams(t *testing.T, streams *sse.Streams, want int) {
	t.Helper()
	poll.Eventually(t, testTimeout, "the streams are counted", func() error {
		if got := streams.Len(); got != want {
			return fmt.Errorf("%d streams are open, want %d", got, want)
		}

		return nil
	})
}

// A WebSocket outlives the timeouts of its route and of the server, and takes no slot of its backend. It counts as a
// live query instead.
func TestWebSocketIsLimitedLikeALiveQuery(t *testing.T) {
	t.Parallel()
	const timeout = 2 * time.Second
	streams := sse.New(sse.Config{PerCaller: 1})
	sockets := echoSockets(t)
	address := startBackend(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.RawQuery == "hang" {
			<-r.Context().Done()
			return
		}

		sockets.ServeHTTP(w, r)
	})
	f := newServerFixture(t, func(c *proxy.Config) {
		c.Authenticator = byToken{"ada": user("ada"), "bea": user("bea")}
		c.Streams = streams
		c.Table = socketTable(address)
		c.Table.Backends[0].MaxInFlight = 1
		c.Table.Routes[1].Timeout = timeout
	}, func(c *httpserver.Config) {
		c.ReadTimeout = timeout
		c.WriteTimeout = timeout
	})
	ada := f.openSocket("/socket", "cqrsflow.bearer", "ada")
	f.handshake("/socket", "Authorization: Bearer ada").expectProblem(t, 429, "rate_limited")
	f.handshake("/socket?hang", "Authorization: Bearer bea").expectProblem(t, 504, "gateway_timeout")
	expectEcho(t, ada) // the timeouts have passed

	require.NoError(t, ada.Close())
	f.log.waitForLine(t, `"status":101`, `"route":"/socket"`)
	expectOpenStreams(t, streams, 0)
}

func TestWebSocketHandshakeIsChecked(t *testing.T) {
	f := newFixture(t, func(c *proxy.Config) {
		c.Authenticator = byToken{"ada": user("ada")}
		c.Origins = []string{"https://app.example"}
		c.Table = socketTable(startBackend(t, echoSockets(t).ServeHTTP))
	})
	const token = "Authorization: Bearer ada"
	for name, c := range map[string]struct {
		path   string
		lines  []string
		status int
	}{
		"no browser":        {"/socket", []string{token}, 101},
		"the same origin":   {"/socket", []string{token, "Origin: https://shop.example"}, 101},
		"a listed origin":   {"/socket", []string{token, "Origin: https://app.example"}, 101},
		"another origin":    {"/socket", []string{token, "Origin: https://evil.example"}, 403},
		"an opaque origin":  {"/socket", []string{token, "Origin: null"}, 403},
		"a sibling domain":  {"/socket", []string{token, "Sec-Fetch-Site: same-site"}, 403},
		"no token":          {"/socket", nil, 401},
		"only the marker":   {"/socket", []string{"Sec-WebSocket-Protocol: cqrsflow.bearer"}, 401},
		"an invalid token":  {"/socket", []string{"Sec-WebSocket-Protocol: cqrsflow.bearer, eve"}, 401},
		"a token in a URL":  {"/socket?access_token=ada", nil, 401},
		"an ordinary route": {"/other", []string{token}, 400},
		"a body":            {"/socket", []string{token, "Content-Length: 4", "", ""}, 400},
	} {
		got := f.handshake(c.path, c.lines...)
		assert.Equal(t, c.status, got.status, name)
		assert.Empty(t, got.header.Get("Server"), name)
	}
}

func TestTokenInTheSubprotocolsStaysAtTheGateway(t *testing.T) {
	const token = "token-of-ada"
	received := make(chan http.Header, 1)
	sockets := echoSockets(t)
	address := startBackend(t, func(w http.ResponseWriter, r *http.Request) {
		received <- r.Header.Clone()
		sockets.ServeHTTP(w, r)
	})
	f := newFixture(t, func(c *proxy.Config) {
		c.Authenticator = byToken{token: user("ada")}
		c.Table = socketTable(address)
		c.Table.Routes[0].Open = true
		c.Table.Routes[0].Methods = []string{"GET"}
	})
	for _, c := range []struct {
		offered   string
		forwarded []string
		selected  string
	}{
		{"cqrsflow.bearer, " + token, nil, "cqrsflow.bearer"},
		{"chat,cqrsflow.bearer," + token + ",json", []string{"chat, json"}, "chat"},
	} {
		got := f.handshake("/socket", "Sec-WebSocket-Protocol: "+c.offered, "Origin: https://shop.example")
		require.Equal(t, 101, got.status)
		assert.Equal(t, c.selected, got.header.Get("Sec-WebSocket-Protocol"))
		header := <-received
		assert.Equal(t, c.forwarded, header.Values("Sec-WebSocket-Protocol"))
		assert.Equal(t, "https://shop.example", header.Get("Origin"))
		assert.NotContains(t, fmt.Sprint(header, got), token)
	}

	// A proxy in front of the gateway has dropped the header Upgrade.
	f.send("GET", "/open", "", "Sec-WebSocket-Protocol", "cqrsflow.bearer, "+token)
	assert.NotContains(t, fmt.Sprint(<-received), token)
}

// No other protocol gets a tunnel, in which requests would reach the backend unchecked.
func TestOnlyWebSocketsAreUpgraded(t *testing.T) {
	for name, c := range map[string]struct{ upgrade, forwarded, response string }{
		"h2c":                   {"h2c", "", "Upgrade: h2c"},
		"h2c in a list":         {"websocket, h2c", "", "Upgrade: h2c"},
		"h2c after a handshake": {"websocket\r\nUpgrade: h2c", "websocket", "Upgrade: h2c"},
		"a 101 without a proof": {"websocket", "websocket", "Upgrade: websocket"},
	} {
		closed := make(chan struct{})
		address := startBackend(t, func(w http.ResponseWriter, r *http.Request) {
			defer close(closed)
			assert.Equal(t, c.forwarded, strings.Join(r.Header["Upgrade"], ","), name)
			conn, _, err := http.NewResponseController(w).Hijack()
			if !assert.NoError(t, err) {
				return
			}
			defer conn.Close()
			_ = conn.SetDeadline(time.Now().Add(testTimeout))
			fmt.Fprintf(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\n%s\r\n\r\n", c.response)
			_, err = io.Copy(io.Discard, conn)
			assert.NotErrorIs(t, err, os.ErrDeadlineExceeded, "%s: the gateway must close the connection", name)
		})
		f := newFixture(t, func(c *proxy.Config) { c.Table = socketTable(address) })
		got := rawRequest(t, f.addr, "GET /socket HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: "+c.upgrade+
			"\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n")
		got.expectProblem(t, 502, "bad_gateway")
		<-closed
	}
}

// changingLogin is an Authenticator whose result can be replaced.
type changingLogin struct {
	result atomic.Pointer[loginResult]
	checks atomic.Int64
}

type loginResult struct {
	caller authn.Caller
	err    error
}

func (l *changingLogin) Authenticate(_ context.Context, r *http.Request) (authn.Caller, error) {
	l.checks.Add(1)
	if r.Header.Get("Authorization") != "Bearer ada" {
		return authn.Caller{}, authn.ErrUnauthenticated
	}
	if result := l.result.Load(); result != nil {
		return result.caller, result.err
	}

	return user("ada", "clerk"), nil
}

func TestWebSocketEndsWithTheLogin(t *testing.T) {
	t.Parallel()
	for name, result := range map[string]loginResult{
		"expired or revoked": {err: authn.ErrUnauthenticated},
		"a role is lost":     {caller: user("ada")},
		"cannot be checked":  {err: event.ErrUnavailable},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			login := &changingLogin{}
			f := newFixture(t, func(c *proxy.Config) {
				c.Authenticator = login
				c.Table = socketTable(startBackend(t, echoSockets(t).ServeHTTP))
			})
			socket := f.openSocket("/socket", "cqrsflow.bearer", "ada")
			expectEcho(t, socket)
			login.result.Store(&result)
			expectClosed(t, socket)
		})
	}
}

func TestNoMessagePassesAfterTheLoginHasEnded(t *testing.T) {
	for _, sender := range []string{"client", "backend"} {
		login := &changingLogin{}
		ended := make(chan struct{})
		received := make(chan []byte, 1)
		backend := websocket.Server{Handler: func(socket *websocket.Conn) {
			<-ended
			if sender == "backend" {
				_ = websocket.Message.Send(socket, "secret")
			}

			all, _ := io.ReadAll(socket)
			received <- all
		}}
		f := newFixture(t, func(c *proxy.Config) {
			c.Authenticator = login
			c.Table = socketTable(startBackend(t, backend.ServeHTTP))
		})
		socket := f.openSocket("/socket", "cqrsflow.bearer", "ada")
		login.result.Store(&loginResult{err: authn.ErrUnauthenticated})
		close(ended)
		if sender == "client" {
			require.NoError(t, websocket.Message.Send(socket, "pay"))
		}

		expectClosed(t, socket)
		assert.Empty(t, <-received)
	}
}

func TestMessagesCauseFewChecks(t *testing.T) {
	login := &changingLogin{}
	f := newFixture(t, func(c *proxy.Config) {
		c.Authenticator = login
		c.Table = socketTable(startBackend(t, echoSockets(t).ServeHTTP))
	})
	began := time.Now()
	socket := f.openSocket("/socket", "cqrsflow.bearer", "ada")
	for range 100 {
		expectEcho(t, socket)
	}

	// One check for the handshake, one for the first message, and then one for each second.
	assert.LessOrEqual(t, login.checks.Load(), 2+int64(time.Since(began)/time.Second))
}

func TestWebSocketEndsAtShutdown(t *testing.T) {
	streams := sse.New(sse.Config{})
	f := newFixture(t, func(c *proxy.Config) {
		c.Streams = streams
		c.Table = socketTable(startBackend(t, echoSockets(t).ServeHTTP))
	})
	socket := f.openSocket("/socket")
	expectEcho(t, socket)
	streams.Close()
	expectClosed(t, socket)
	expectOpenStreams(t, streams, 0)
	f.handshake("/socket").expectProblem(t, 503, "unavailable")
}

func TestAbandonedWebSocketsAreClosed(t *testing.T) {
	t.Parallel()
	streams := sse.New(sse.Config{})
	testEnded := t.Context().Done()
	backend := websocket.Server{Handler: func(socket *websocket.Conn) {
		switch socket.Request().URL.RawQuery {
		case "flood":
			for websocket.Message.Send(socket, make([]byte, 32<<10)) == nil {
				continue
			}
		case "ignore":
			<-testEnded
		}
	}}
	f := newFixture(t, func(c *proxy.Config) {
		c.Streams = streams
		c.Table = socketTable(startBackend(t, backend.ServeHTTP))
	})
	f.openSocket("/socket?flood")                               // the client does not read
	require.Equal(t, 101, f.handshake("/socket?ignore").status) // the client leaves, and the backend does not notice
	expectClosed(t, f.openSocket("/socket?leave"))              // the backend leaves, and the client stays
	expectOpenStreams(t, streams, 0)
}
