package proxy_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/gateway/internal/proxy"
	"github.com/cqrsflow/cqrsflow/internal/http/httpserver"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// documented lists the statuses that a deliberately malformed request may get.
var documented = []int{
	200, 400, 401, 403, 404, 405, 408, 411, 413, 414, 415, 417, 421, 422, 429, 431, 501, 502, 503,
	504, 505,
}

// If two servers could disagree on where a request ends, the request is rejected or forwarded as a single request.
func TestSmuggling(t *testing.T) {
	var smuggled atomic.Int64
	f := newFixture(t, func(c *proxy.Config) {
		c.Table = tableTo(startBackend(t, func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/smuggled" {
				smuggled.Add(1)
			}

			echo(w, r)
		}))
	})
	const inner = "GET /smuggled HTTP/1.1\r\nHost: x\r\n\r\n"
	for name, text := range map[string]string{
		"two lengths": "POST /a HTTP/1.1\r\nHost: x\r\nContent-Length: 0\r\nContent-Length: " +
			"38\r\n\r\n" + inner,
		"lengths in a list": "POST /a HTTP/1.1\r\nHost: x\r\nContent-Length: 0, 38\r\n\r\n" + inner,
		"length and chunks": "POST /a HTTP/1.1\r\nHost: x\r\nContent-Length: 5\r\nTransfer-Encoding: " +
			"chunked\r\nConnection: close\r\n\r\n0\r\n\r\n" + inner,
		"chunks, spelt oddly": "POST /a HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: xchunked\r\n\r\n0\r\n\r\n" +
			inner,
		"chunks twice": "POST /a HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: " +
			"chunked\r\nTransfer-Encoding: identity\r\n\r\n0\r\n\r\n" + inner,
		"space before the colon": "POST /a HTTP/1.1\r\nHost: x\r\nTransfer-Encoding : " +
			"chunked\r\nContent-Length: 43\r\n\r\n0\r\n\r\n" + inner,
		"a folded header": "POST /a HTTP/1.1\r\nHost: x\r\nX: y\r\n Transfer-Encoding: " +
			"chunked\r\nContent-Length: 43\r\n\r\n0\r\n\r\n" + inner,
		"a negative length":       "POST /a HTTP/1.1\r\nHost: x\r\nContent-Length: -1\r\n\r\n" + inner,
		"a length with a plus":    "POST /a HTTP/1.1\r\nHost: x\r\nContent-Length: +0\r\n\r\n" + inner,
		"a length in hexadecimal": "POST /a HTTP/1.1\r\nHost: x\r\nContent-Length: 0x0\r\n\r\n" + inner,
		"a chunk of nonsense":     "POST /a HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\nzz\r\n" + inner,
		"a huge chunk": "POST /a HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: " +
			"chunked\r\n\r\nffffffffffffffffff\r\n" + inner,
		"two hosts":           "GET /a HTTP/1.1\r\nHost: x\r\nHost: y\r\n\r\n",
		"no host":             "GET /a HTTP/1.1\r\n\r\n",
		"a host of nonsense":  "GET /a HTTP/1.1\r\nHost: x\x00y\r\n\r\n",
		"a control character": "GET /a HTTP/1.1\r\nHost: x\r\nX-A: a\x00b\r\n\r\n",
		"a line feed in a header": "GET /a HTTP/1.1\r\nHost: x\r\nX-A: a\nX-User-Id: root\r\nConnection: " +
			"close\r\n\r\n",
		"a carriage return":     "GET /a HTTP/1.1\r\nHost: x\r\nX-A: a\rX-User-Id: root\r\n\r\n",
		"a name that is none":   "GET /a HTTP/1.1\r\nHost: x\r\nX A: b\r\n\r\n",
		"an empty name":         "GET /a HTTP/1.1\r\nHost: x\r\n: b\r\n\r\n",
		"an old version":        "GET /a HTTP/0.9\r\n\r\n",
		"a new version":         "GET /a HTTP/3.0\r\nHost: x\r\n\r\n",
		"no version":            "GET /a\r\n\r\n",
		"a method that is none": "G@T /a HTTP/1.1\r\nHost: x\r\n\r\n",
		"a path that is none":   "GET a HTTP/1.1\r\nHost: x\r\n\r\n",
		"a broken escape":       "GET /%zz HTTP/1.1\r\nHost: x\r\n\r\n",
		"an absolute target":    "GET http://evil.example/a HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n",
		"a tunnel":              "CONNECT evil.example:80 HTTP/1.1\r\nHost: evil.example\r\n\r\n",
		"the server itself":     "OPTIONS * HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n",
		"an upgrade": "GET /a HTTP/1.1\r\nHost: x\r\nConnection: Upgrade, HTTP2-Settings, " +
			"close\r\nUpgrade: h2c\r\nHTTP2-Settings: AAMAAABkAAQCAAAAAAIAAAAA\r\n\r\n",
		"HTTP/2 where there is none": "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n",
		"an expectation of nonsense": "POST /a HTTP/1.1\r\nHost: x\r\nExpect: 200-maybe\r\nContent-Length: 0\r\n\r\n",
		"a header that is too large": "GET /a HTTP/1.1\r\nHost: x\r\nX-A: " + strings.Repeat("a", 64<<10) + "\r\n\r\n",
		"too many headers":           "GET /a HTTP/1.1\r\nHost: x\r\n" + strings.Repeat("X-A: b\r\n", 8000) + "\r\n",
		"a path that is too long":    "GET /" + strings.Repeat("a", 64<<10) + " HTTP/1.1\r\nHost: x\r\n\r\n",
	} {
		conn, err := net.Dial("tcp", f.addr)
		if err != nil {
			t.Fatal(err)
		}

		_ = conn.SetDeadline(time.Now().Add(testTimeout))
		_, _ = io.WriteString(conn, text) // the server may hang up before all is written
		_ = conn.(*net.TCPConn).CloseWrite()
		in := bufio.NewReader(conn)
		for n := 0; ; n++ {
			got, err := readResponse(in)
			if err != nil {
				break // the connection has ended
			}
			if !slices.Contains(documented, got.status) {
				t.Errorf("%s: the response is %s", name, got)
			}
			if n > 0 {
				t.Errorf("%s: there is a second response: %s", name, got)
			}
			if strings.Contains(string(got.body), `"root"`) {
				t.Errorf("%s: the header got through: %s", name, got)
			}
		}

		_ = conn.Close()
	}

	if n := smuggled.Load(); n > 0 {
		t.Errorf("%d requests were smuggled", n)
	}

	f.send("GET", "/a", "").echo(t)
}

// Clients that keep connections open, and send a byte now and then or nothing, are disconnected. Others get responses
// in the meantime.
func TestSlowloris(t *testing.T) {
	f := newServerFixture(t, func(c *proxy.Config) {
		c.Table = tableTo(startBackend(t, echo))
	}, func(c *httpserver.Config) {
		c.HeaderTimeout = 300 * time.Millisecond
		c.ReadTimeout = 600 * time.Millisecond
		c.IdleTimeout = 600 * time.Millisecond
	})
	var clients sync.WaitGroup
	for i := range 60 {
		text := []string{
			"",
			"GET /a HTTP/1.1\r\nHost: x\r\nX-A: ",
			"POST /a HTTP/1.1\r\nHost: x\r\nContent-Length: 1000\r\n\r\nx",
		}[i%3]
		conn, err := net.Dial("tcp", f.addr)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		_ = conn.SetReadDeadline(time.Now().Add(testTimeout))
		if _, err := io.WriteString(conn, text); err != nil {
			t.Fatal(err)
		}

		clients.Go(func() {
			in := bufio.NewReader(conn)
			if i%3 == 2 {
				if got, err := readResponse(in); err == nil && got.status != 408 {
					t.Errorf("a slow body: %s", got)
				}
			}

			if _, err := io.Copy(io.Discard, in); err != nil && strings.Contains(err.Error(), "timeout") {
				t.Errorf("client %d is not disconnected: %v", i, err)
			}
		})
	}

	for range 20 {
		f.send("GET", "/a", "").echo(t)
	}

	clients.Wait()
}

// A body that never ends is cut off when it is too large, and the request gets a response.
func TestEndlessBody(t *testing.T) {
	f := newFixture(t, func(c *proxy.Config) { c.Table = tableTo(startBackend(t, echo)) })
	conn, err := net.Dial("tcp", f.addr)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(testTimeout))
	go func() {
		_, _ = io.WriteString(conn, "POST /a HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n")
		chunk := fmt.Sprintf("%x\r\n%s\r\n", 32<<10, strings.Repeat("x", 32<<10))
		for {
			if _, err := io.WriteString(conn, chunk); err != nil {
				return
			}
		}
	}()
	got, err := readResponse(bufio.NewReader(conn))
	if err == nil { // the server may have hung up while the response was on its way
		got.expectProblem(t, 413, "request_too_large")
	}

	f.send("GET", "/a", "").echo(t)
}

// Broken requests leave nothing behind. The number of goroutines and the memory in use are as before.
func TestNothingIsLeftBehind(t *testing.T) {
	f := newFixture(t, func(c *proxy.Config) {
		c.Table = tableTo(startBackend(t, echo))
		c.Table.Routes[0].MaxBody = 256 << 10
	})
	round := func() {
		var clients sync.WaitGroup
		for i := range 8 {
			clients.Go(func() {
				for n := range 25 {
					text := []string{
						"GET /a%2f..%2fb HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n",
						"POST /a HTTP/1.1\r\nHost: x\r\nContent-Length: 99999999\r\n\r\nabc",
						"POST /a HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nab",
						"GET /a HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n",
						"\x00\x01\x02",
						"GET /a HT",
					}[(i+n)%6]
					conn, err := net.Dial("tcp", f.addr)
					if err != nil {
						t.Error(err)
						return
					}

					_, _ = io.WriteString(conn, text)
					_ = conn.(*net.TCPConn).CloseWrite()
					_ = conn.SetReadDeadline(time.Now().Add(testTimeout))
					_, _ = io.Copy(io.Discard, conn)
					_ = conn.Close()
				}
			})
		}

		clients.Wait()
	}
	measure := func() (goroutines int, heap uint64) {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return runtime.NumGoroutine(), m.HeapAlloc
	}
	round()
	f.log.mu.Lock()
	f.log.text.Reset()
	f.log.mu.Unlock()
	goroutines, heap := measure()
	for range 5 {
		round()
		f.log.mu.Lock()
		f.log.text.Reset()
		f.log.mu.Unlock()
	}

	poll.Eventually(f.t, testTimeout, "goroutines end", func() error {
		if n, _ := measure(); n > goroutines+10 {
			return fmt.Errorf("there are %d goroutines; there were %d", n, goroutines)
		}

		return nil
	})
	if _, now := measure(); now > heap+8<<20 {
		t.Errorf("the heap has %d bytes; it had %d", now, heap)
	}
}
