package proxy_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/gateway/internal/proxy"
	"github.com/cqrsflow/cqrsflow/internal/http/httpserver"
)

// hanging returns a handler that does not respond before the test ends. entered receives a value for each request.
func hanging(t *testing.T) (h http.HandlerFunc, entered chan struct{}) {
	end := make(chan struct{})
	t.Cleanup(func() { close(end) })
	entered = make(chan struct{}, 1000)
	return func(_ http.ResponseWriter, r *http.Request) {
		entered <- struct{}{}
		_, _ = io.Copy(io.Discard, r.Body)
		select {
		case <-end:
		case <-r.Context().Done():
		}
	}, entered
}

// A backend that hangs takes up only its own slots. Routes to other backends work, and excess requests are rejected
// immediately.
func TestHangingBackendIsIsolated(t *testing.T) {
	for _, inside := range []bool{false, true} {
		h, entered := hanging(t)
		f := newFixture(t, func(c *proxy.Config) {
			slow := proxy.Backend{Name: "slow", MaxInFlight: 8}
			if inside {
				slow.Handler = h
			} else {
				slow.URL = startBackend(t, h)
			}

			c.Backends = []proxy.Backend{slow, {Name: "fast", URL: startBackend(t, echo), MaxInFlight: 8}}
			c.Table.Routes = []proxy.Route{
				{Methods: []string{"GET"}, Path: "/slow", Backend: "slow", Timeout: testTimeout / 2},
				{Methods: []string{"GET"}, Path: "/fast", Backend: "fast"},
			}
		})
		var waiting sync.WaitGroup
		ctx, cancel := withCancel(t)
		for range 8 {
			waiting.Go(func() {
				r, _ := http.NewRequestWithContext(ctx, "GET", f.url+"/slow", nil)
				if resp, err := f.client.Do(r); err == nil {
					_ = resp.Body.Close()
				}
			})
			<-entered
		}

		for range 20 {
			got := f.send("GET", "/slow", "")
			got.expectProblem(t, 503, "unavailable")
			if got.header.Get("Retry-After") == "" {
				t.Errorf("no Retry-After: %s", got)
			}

			f.send("GET", "/fast", "").echo(t)
		}

		cancel()
		waiting.Wait()
	}
}

// If the connection breaks, a request that changes nothing is sent again. One that may have changed something is not.
func TestRetries(t *testing.T) {
	var broken atomic.Int64
	f := newFixture(t, func(c *proxy.Config) {
		c.Table = tableTo(startBackend(t, func(w http.ResponseWriter, r *http.Request) {
			if broken.Add(1)%2 == 1 {
				_, _ = io.Copy(io.Discard, r.Body)
				panic(http.ErrAbortHandler)
			}

			echo(w, r)
		}))
	})
	f.send("GET", "/x", "").echo(t)
	if broken.Load() != 2 {
		t.Errorf("the GET was sent %d times", broken.Load())
	}

	f.send("POST", "/x", "{}").expectProblem(t, 502, "bad_gateway")
	if broken.Load() != 3 {
		t.Errorf("the POST was sent %d times", broken.Load()-2)
	}
}

// A client that stops sending gets 408, not an error that points to the backend.
func TestSlowClient(t *testing.T) {
	f := newFixture(t, func(c *proxy.Config) {
		c.Table = tableTo(startBackend(t, echo))
		c.Table.Routes[0].Timeout = 100 * time.Millisecond
	})
	// The client sends more than the gateway buffers, and then stops.
	got := rawRequest(t, f.addr,
		"POST /slow HTTP/1.1\r\nHost: x\r\nContent-Length: 200000\r\n\r\n"+strings.Repeat("x", 100<<10))
	got.expectProblem(t, 408, "request_timeout")
}

// If the connection breaks during a command, it is sent again unchanged. Its ID shows that it is the same command, and
// the client does not notice.
func TestCommandsAreSentAgain(t *testing.T) {
	var broken atomic.Int64
	seen := map[string]int{}
	url := startBackend(t, func(w http.ResponseWriter, r *http.Request) {
		seen[r.Header.Get("Idempotency-Key")]++
		if seen[r.Header.Get("Idempotency-Key")] == 1 {
			broken.Add(1)
			_, _ = io.Copy(io.Discard, r.Body)
			panic(http.ErrAbortHandler)
		}

		echo(w, r)
	})
	f := newFixture(t, func(c *proxy.Config) {
		c.Table = tableTo(url)
		c.Table.Routes[0].Command, c.Table.Routes[0].MaxBody = true, 1<<20
	})
	for i, headers := range [][]string{{"Idempotency-Key", "k-1"}, nil} {
		if e := f.send("POST", "/x", `{"a":1}`, headers...).echo(t); e.Body != `{"a":1}` ||
			e.Header.Get("Content-Length") == "0" || broken.Load() != int64(i+1) {
			t.Errorf("after %d failures it arrived as %+v", broken.Load(), e)
		}
	}

	// A body that was not completely buffered before it was forwarded cannot be repeated.
	f.send("POST", "/x", strings.Repeat("x", 100<<10), "Idempotency-Key", "k-2").expectProblem(t, 504,
		"outcome_unknown")
}

// A command that may have been accepted is retried until a backend responds, even if none does for a while. The gateway
// gives up sooner on a command that has certainly not been accepted.
func TestCommandsOutliveTheirBackend(t *testing.T) {
	t.Parallel()
	var requests atomic.Int64
	f := newFixture(t, func(c *proxy.Config) {
		c.Table = tableTo(startBackend(t, func(w http.ResponseWriter, r *http.Request) {
			if requests.Add(1) <= 4 {
				_, _ = io.Copy(io.Discard, r.Body)
				panic(http.ErrAbortHandler)
			}

			echo(w, r)
		}))
		c.Table.Routes[0].Command, c.Table.Routes[0].MaxBody = true, 1<<20
	})
	if e := f.send("POST", "/x", `{"a":1}`).echo(t); e.Body != `{"a":1}` {
		t.Errorf("it arrived as %+v", e)
	}

	unreachable := newFixture(t, func(c *proxy.Config) {
		c.Table = tableTo("http://127.0.0.1:1")
		c.Table.Routes[0].Command = true
		c.Table.Routes[0].MaxBody = 1 << 20
		c.Table.Routes[0].Timeout = testTimeout
	})
	unreachable.send("POST", "/x", `{}`).expectProblem(t, 503, "unavailable")
}

// A request's timeout is its route's timeout. If the route waits, the duration in Prefer: wait is added.
func TestTimeout(t *testing.T) {
	var left time.Duration
	f := newFixture(t, func(c *proxy.Config) {
		c.Backends = []proxy.Backend{
			{Name: "one", Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				until, _ := r.Context().Deadline()
				left = time.Until(until)
			})},
		}
		c.Table.Routes = []proxy.Route{
			{Methods: []string{"GET"}, Path: "/waits", Backend: "one", Timeout: 5 * time.Second, Waits: true},
			{Methods: []string{"GET"}, Path: "/not", Backend: "one"},
		}
	})
	for _, c := range []struct {
		path, prefer string
		want         time.Duration
	}{
		{"/not", "wait=30", 20 * time.Second},
		{"/waits", "", 15 * time.Second},
		{"/waits", "respond-async, wait=30;x", 35 * time.Second},
		{"/waits", "wait=9999", 65 * time.Second},
		{"/waits", "wait=0", 5 * time.Second},
		{"/waits", "wait=x", 15 * time.Second},
	} {
		f.send("GET", c.path, "", "Prefer", c.prefer)
		if left > c.want || left < c.want-2*time.Second {
			t.Errorf("%s with %q has %v, want %v", c.path, c.prefer, left, c.want)
		}
	}
}

// The size of a body is limited, with or without Content-Length.
func TestBodies(t *testing.T) {
	f := newFixture(t, func(c *proxy.Config) {
		c.Table = tableTo(startBackend(t, echo))
		c.Table.Routes = []proxy.Route{
			{Methods: []string{"POST"}, Path: "/small", Backend: "one", MaxBody: 10},
			{Methods: []string{"POST"}, Path: "/large", Backend: "one", MaxBody: 300 << 10},
		}
	})
	chunked := func(text string) io.Reader { return struct{ io.Reader }{strings.NewReader(text)} }
	for _, c := range []struct {
		path string
		size int
		ok   bool
	}{
		{"/small", 0, true},
		{"/small", 10, true},
		{"/small", 11, false},
		{"/large", 64 << 10, true},
		{"/large", 64<<10 + 1, true},
		{"/large", 300 << 10, true},
		{"/large", 300<<10 + 1, false},
		{"/large", 3 << 20, false},
	} {
		text := strings.Repeat("x", c.size)
		for name, in := range map[string]io.Reader{"with a length": strings.NewReader(text), "chunked": chunked(text)} {
			got, err := f.try("POST", c.path, in)
			switch {
			case err != nil && !c.ok: // the server rejected the body while the client was still sending
			case err != nil:
				t.Errorf("sending to %s %d bytes (%s): %v", c.path, c.size, name, err)
			case !c.ok:
				got.expectProblem(t, 413, "request_too_large")
			case got.echo(t).Body != text:
				t.Errorf("%s %d %s: it did not arrive as it was sent", c.path, c.size, name)
			}
		}
	}
}

// If one process may have accepted a command, the gateway does not return another process's rejection of the retry.
// Otherwise the client would send the command again as a new command.
func TestRejectedRetryIsNotAResponse(t *testing.T) {
	t.Parallel()
	var requests, rejected atomic.Int64
	f := newFixture(t, func(c *proxy.Config) {
		c.Table = tableTo(startBackend(t, func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			switch n := requests.Add(1); {
			case n == 1:
				panic(http.ErrAbortHandler)
			case n <= 1+rejected.Load():
				w.Header().Set("Content-Type", "application/problem+json")
				w.WriteHeader(http.StatusServiceUnavailable)
				_, _ = io.WriteString(w, `{"code":"unavailable"}`)
			default:
				echo(w, r)
			}
		}))
		c.Table.Routes[0].Command = true
		c.Table.Routes = append(c.Table.Routes, proxy.Route{
			Methods: []string{"POST"},
			Path:    "/short",
			Backend: "one",
			Command: true,
			Timeout: time.Second,
		})
	})
	rejected.Store(1)
	f.send("POST", "/x", "{}").echo(t)
	requests.Store(0)
	rejected.Store(1000)
	f.send("POST", "/short", "{}", "Idempotency-Key", "k-1").expectProblem(t, 504, "outcome_unknown")
}

func TestOnlyAnOutcomeAnswersARetriedCommand(t *testing.T) {
	t.Parallel()
	// send loses the first response, and answers the second attempt with a problem. Later attempts succeed.
	send := func(t *testing.T, status int, members string) response {
		var requests atomic.Int64
		backend := startBackend(t, func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			switch requests.Add(1) {
			case 1:
				panic(http.ErrAbortHandler)
			case 2:
				w.Header().Set("Content-Type", "application/problem+json")
				w.WriteHeader(status)
				_, _ = io.WriteString(w, "{"+members+"}")
			default:
				echo(w, r)
			}
		})
		f := newFixture(t, func(c *proxy.Config) {
			c.Table = tableTo(backend)
			c.Table.Routes[0].Command = true
		})
		return f.send("POST", "/x", "{}")
	}

	t.Run("a rate limit is retried", func(t *testing.T) {
		send(t, 429, `"code":"rate_limited"`).echo(t)
	})

	t.Run("a rejection before the command is published", func(t *testing.T) {
		send(t, 422, `"code":"quote_expired"`).expectProblem(t, 504, "outcome_unknown")
	})

	for _, members := range []string{`"outcome":"rejected"`, `"accepted":{"version":1}`} {
		t.Run(members, func(t *testing.T) {
			got := send(t, 422, members)
			if want := "{" + members + "}"; string(got.body) != want {
				t.Errorf("got the body %s, want %s", got.body, want)
			}
		})
	}
}

// A gateway that is stopping does not claim that a change was not made if a backend got the request.
func TestShutdownDuringARequest(t *testing.T) {
	h, entered := hanging(t)
	f := newFixture(t, func(c *proxy.Config) { c.Table = tableTo(startBackend(t, h)) })
	for method, want := range map[string]int{"GET": 503, "POST": 504} {
		ctx, cancel := withCancel(t)
		reported := make(chan *httptest.ResponseRecorder)
		go func() {
			w := httptest.NewRecorder()
			f.gateway.ServeHTTP(w, httptest.NewRequestWithContext(ctx, method, "/x", strings.NewReader("")))
			reported <- w
		}()
		<-entered
		cancel()
		if w := <-reported; w.Code != want || (w.Header().Get("Retry-After") != "") != (want == 503) {
			t.Errorf("%s: got %d %v %s; want 503 with Retry-After for GET, and 504 without it for POST",
				method, w.Code, w.Header(), w.Body)
		}
	}
}

// A route may take longer than the server's write timeout.
func TestRouteOutlivesTheServersTimeout(t *testing.T) {
	f := newServerFixture(t, func(c *proxy.Config) {
		c.Table = tableTo(startBackend(t, echo))
	}, func(c *httpserver.Config) { c.WriteTimeout = time.Nanosecond })
	f.send("GET", "/x", "").echo(t)
}
