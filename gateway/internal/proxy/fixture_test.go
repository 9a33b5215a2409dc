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
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/cqrsflow/cqrsflow/gateway/internal/proxy"
	"github.com/cqrsflow/cqrsflow/internal/http/httpserver"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// testTimeout is the longest that a test waits. Only a test that fails waits that long.
const testTimeout = 20 * time.Second

// fixture is a gateway behind a real server.
type fixture struct {
	t       *testing.T
	gateway *proxy.Gateway
	addr    string
	url     string
	client  *http.Client
	log     *logged
}

// newFixture starts a gateway. Unless change configures it differently, the gateway is Unguarded and has no routes.
func newFixture(t *testing.T, change func(*proxy.Config)) *fixture {
	t.Helper()
	return newServerFixture(t, change, func(*httpserver.Config) {})
}

func newServerFixture(t *testing.T, change func(*proxy.Config), server func(*httpserver.Config)) *fixture {
	t.Helper()
	b := &fixture{t: t, log: &logged{}}
	cfg := proxy.Config{
		Unguarded: true,
		Logger:    slog.New(slog.NewJSONHandler(b.log, &slog.HandlerOptions{Level: slog.LevelDebug})),
	}
	change(&cfg)
	if cfg.Authenticator != nil {
		cfg.Unguarded = false
	}

	var err error
	if b.gateway, err = proxy.New(cfg); err != nil {
		t.Fatal(err)
	}

	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}

	sc := httpserver.Config{Handler: b.gateway, Listener: l, Grace: time.Second, Logger: cfg.Logger}
	server(&sc)
	srv, err := httpserver.New(sc)
	if err != nil {
		t.Fatal(err)
	}

	b.addr = srv.Addr()
	b.url = "http://" + b.addr
	b.client = &http.Client{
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
		b.client.CloseIdleConnections()
		cancel()
		running.Wait()
		b.gateway.Close()
	})
	return b
}

// response is an HTTP response with its whole body.
type got struct {
	status int
	header http.Header
	body   []byte
}

func (g got) String() string { return fmt.Sprintf("%d %v\n%s", g.status, g.header, g.body) }

// code returns the code of the problem in the response.
func (g got) code() string {
	var p struct{ Code string }
	_ = json.Unmarshal(g.body, &p)
	return p.Code
}

// send sends a request. headers alternates between names and values.
func (b *fixture) send(method, path, body string, headers ...string) got {
	b.t.Helper()
	g, err := b.try(method, path, strings.NewReader(body), headers...)
	if err != nil {
		b.t.Fatalf("%s %s: %v", method, path, err)
	}

	return g
}

func (b *fixture) try(method, path string, body io.Reader, headers ...string) (got, error) {
	ctx, cancel := context.WithTimeout(b.t.Context(), testTimeout)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, method, b.url+path, body)
	if err != nil {
		return got{}, err
	}

	for i := 0; i < len(headers); i += 2 {
		if headers[i] == "Host" {
			r.Host = headers[i+1]
		}

		r.Header.Add(headers[i], headers[i+1])
	}

	resp, err := b.client.Do(r)
	if err != nil {
		return got{}, err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	return got{resp.StatusCode, resp.Header, text}, err
}

// logBuffer collects log output. It is safe for concurrent use.
type logged struct {
	mu   sync.Mutex
	text bytes.Buffer
	more chan struct{}
}

func (l *logged) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.more != nil {
		close(l.more)
		l.more = nil
	}

	return l.text.Write(b)
}

// waitForLine waits for a line that contains all the texts, because a request is logged after its response.
func (l *logged) line(t *testing.T, texts ...string) string {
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
			if has(line, texts) {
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

func has(line string, texts []string) bool {
	for _, text := range texts {
		if !strings.Contains(line, text) {
			return false
		}
	}

	return true
}

// startBackend starts an HTTP server and returns its URL.
func remote(t *testing.T, h http.HandlerFunc) string {
	t.Helper()
	s := httptest.NewServer(h)
	t.Cleanup(s.Close)
	return s.URL
}

// tableTo returns a table that routes every path to a trusted backend at url.
func to(url string) proxy.Table {
	return proxy.Table{
		Backends: []proxy.Backend{{Name: "one", URL: url, Trusted: true}},
		Routes:   []proxy.Route{everything("one")},
	}
}

func everything(backend string) proxy.Route {
	return proxy.Route{Methods: []string{"GET", "POST", "PUT", "PATCH", "DELETE"}, Path: "/{rest...}", Backend: backend}
}

// expectProblem fails the test unless the response is a problem with that status and code.
func (g got) problem(t *testing.T, status int, code string) {
	t.Helper()
	if g.status != status || g.code() != code || g.header.Get("Content-Type") != "application/problem+json" {
		t.Errorf("the response is\n%s\nwant %d %s", g, status, code)
	}
}

func withCancel(t *testing.T) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(t.Context())
	t.Cleanup(cancel)
	return ctx, cancel
}

// eventually calls try until it returns nil. It is for conditions that nothing signals.
func (b *fixture) eventually(what string, try func() error) {
	b.t.Helper()
	end := time.Now().Add(testTimeout)
	for {
		err := try()
		if err == nil {
			return
		}
		if time.Now().After(end) {
			b.t.Fatalf("timed out waiting until %s: %v", what, err)
		}

		runtime.Gosched()
	}
}
