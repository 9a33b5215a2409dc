package proxy_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/cqrsflow/cqrsflow/gateway/internal/proxy"
	"github.com/cqrsflow/cqrsflow/internal/http/httpserver"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

// TestMain runs more tests at a time than there are cores, because the slow tests wait for timeouts and retries.
func TestMain(m *testing.M) {
	testmode.SetParallelism(8)
	goleak.VerifyTestMain(m)
}

// testTimeout is the longest that a test waits. Only a test that fails waits that long.
const testTimeout = 20 * time.Second

// fixture is a gateway behind a real server.
type fixture struct {
	t       *testing.T
	gateway *proxy.Gateway
	addr    string
	url     string
	client  *http.Client
	log     *logBuffer
}

// newFixture starts a gateway. Unless change configures it differently, the gateway is Unguarded and has no routes.
func newFixture(t *testing.T, change func(*proxy.Config)) *fixture {
	t.Helper()
	return newServerFixture(t, change, func(*httpserver.Config) {})
}

func newServerFixture(t *testing.T, change func(*proxy.Config), server func(*httpserver.Config)) *fixture {
	t.Helper()
	f := &fixture{t: t, log: &logBuffer{}}
	cfg := proxy.Config{
		Unguarded: true,
		Logger:    slog.New(slog.NewJSONHandler(f.log, &slog.HandlerOptions{Level: slog.LevelDebug})),
	}
	change(&cfg)
	if cfg.Authenticator != nil {
		cfg.Unguarded = false
	}

	var err error
	if f.gateway, err = proxy.New(cfg); err != nil {
		t.Fatal(err)
	}

	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}

	sc := httpserver.Config{Handler: f.gateway, Listener: l, Grace: time.Second, Logger: cfg.Logger}
	server(&sc)
	srv, err := httpserver.New(sc)
	if err != nil {
		t.Fatal(err)
	}

	f.addr = srv.Addr()
	f.url = "http://" + f.addr
	f.client = &http.Client{
		Transport:     &http.Transport{DisableCompression: true, MaxIdleConnsPerHost: 64},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		if err := srv.Run(ctx); err != nil {
			t.Errorf("server: %v", err)
		}
	})
	t.Cleanup(func() {
		f.client.CloseIdleConnections()
		cancel()
		running.Wait()
		f.gateway.Close()
	})
	return f
}

// response is an HTTP response with its whole body.
type response struct {
	status int
	header http.Header
	body   []byte
}

func (r response) String() string { return fmt.Sprintf("%d %v\n%s", r.status, r.header, r.body) }

// code returns the code of the problem in the response.
func (r response) code() string {
	var p struct{ Code string }
	_ = json.Unmarshal(r.body, &p)
	return p.Code
}

// send sends a request. headers alternates between names and values.
func (f *fixture) send(method, path, body string, headers ...string) response {
	f.t.Helper()
	got, err := f.try(method, path, strings.NewReader(body), headers...)
	if err != nil {
		f.t.Fatalf("%s %s: %v", method, path, err)
	}

	return got
}

func (f *fixture) try(method, path string, body io.Reader, headers ...string) (response, error) {
	ctx, cancel := context.WithTimeout(f.t.Context(), testTimeout)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, method, f.url+path, body)
	if err != nil {
		return response{}, err
	}

	for i := 0; i < len(headers); i += 2 {
		if headers[i] == "Host" {
			r.Host = headers[i+1]
		}

		r.Header.Add(headers[i], headers[i+1])
	}

	resp, err := f.client.Do(r)
	if err != nil {
		return response{}, err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	return response{resp.StatusCode, resp.Header, text}, err
}

// logBuffer collects log output. It is safe for concurrent use.
type logBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
	more chan struct{}
}

func (l *logBuffer) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.more != nil {
		close(l.more)
		l.more = nil
	}

	return l.text.Write(b)
}

// waitForLine waits for a line that contains all the texts, because a request is logged after its response.
func (l *logBuffer) waitForLine(t *testing.T, texts ...string) string {
	t.Helper()
	deadline := time.After(testTimeout)
	for {
		l.mu.Lock()
		all := l.text.String()
		if l.more == nil {
			l.more = make(chan struct{})
		}

		more := l.more
		l.mu.Unlock()
		for line := range strings.Lines(all) {
			if containsAll(line, texts) {
				return line
			}
		}

		select {
		case <-more:
		case <-deadline:
			t.Fatalf("nothing was logged with %q:\n%s", texts, all)
		}
	}
}

func containsAll(line string, texts []string) bool {
	for _, text := range texts {
		if !strings.Contains(line, text) {
			return false
		}
	}

	return true
}

// startBackend starts an HTTP server and returns its URL.
func startBackend(t *testing.T, h http.HandlerFunc) string {
	t.Helper()
	s := httptest.NewServer(h)
	t.Cleanup(s.Close)
	return s.URL
}

// tableTo returns a table that routes every path to a trusted backend at url.
func tableTo(url string) proxy.Table {
	return proxy.Table{
		Backends: []proxy.Backend{{Name: "one", URL: url, Trusted: true}},
		Routes:   []proxy.Route{catchAllRoute("one")},
	}
}

func catchAllRoute(backend string) proxy.Route {
	return proxy.Route{Methods: []string{"GET", "POST", "PUT", "PATCH", "DELETE"}, Path: "/{rest...}", Backend: backend}
}

// expectProblem fails the test unless the response is a problem with that status and code.
func (r response) expectProblem(t *testing.T, status int, code string) {
	t.Helper()
	if r.status != status || r.code() != code || r.header.Get("Content-Type") != "application/problem+json" {
		t.Errorf("the response is\n%s\nwant %d %s", r, status, code)
	}
}

func withCancel(t *testing.T) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(t.Context())
	t.Cleanup(cancel)
	return ctx, cancel
}
