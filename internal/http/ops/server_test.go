package ops

import (
	"context"
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func get(t *testing.T, s *Server, path string) (int, string) {
	t.Helper()
	w := httptest.NewRecorder()
	s.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "http://127.0.0.1:9080"+path, nil))
	return w.Code, w.Body.String()
}

func TestHealth(t *testing.T) {
	s := New(Config{})
	var caughtUp atomic.Bool
	s.Register("project/orders", func() (bool, string) {
		if caughtUp.Load() {
			return true, ""
		}

		return false, "12 records behind"
	})
	s.Register("command", func() (bool, string) { return true, "8 partitions" })
	expect := func(path string, status int, want Readiness) {
		t.Helper()
		code, body := get(t, s, path)
		if code != status {
			t.Errorf("%s responds with %d, want %d: %s", path, code, status, body)
		}
		if path != "/readyz" {
			return
		}

		var got Readiness
		if err := json.Unmarshal([]byte(body), &got); err != nil {
			t.Fatal(err)
		}

		if d := cmp.Diff(want, got); d != "" {
			t.Errorf("%s (-want +got):\n%s", path, d)
		}
	}
	behind := Part{Name: "project/orders", Reason: "12 records behind"}
	command := Part{Name: "command", Ready: true, Reason: "8 partitions"}
	expect("/livez", 200, Readiness{})
	expect("/startupz", 503, Readiness{})
	expect("/readyz", 503, Readiness{Parts: []Part{{Name: "start", Reason: "starting"}, command, behind}})
	s.Started()
	expect("/startupz", 200, Readiness{})
	expect("/readyz", 503, Readiness{Parts: []Part{command, behind}})
	caughtUp.Store(true)
	expect("/readyz", 200, Readiness{Ready: true, Parts: []Part{command, {Name: "project/orders", Ready: true}}})
	expect("/livez", 200, Readiness{})
}

func TestOptionalPart(t *testing.T) {
	s := New(Config{})
	optional := false
	s.RegisterConsumer("project/mails", func() (bool, string) {
		return false, ""
	}, nil, func() bool { return optional })
	s.Started()
	if r := s.Readiness(); r.Ready {
		t.Errorf("ready without a part that is needed: %+v", r)
	}

	optional = true
	if r := s.Readiness(); !r.Ready || r.Parts[0].Ready || !r.Parts[0].Waiting {
		t.Errorf("got %+v, want a ready process with a part that is waiting", r)
	}
}

// A part that waits for a server keeps a process from becoming ready, but not from staying so. A fault of its own does.
func TestDependentPart(t *testing.T) {
	s := New(Config{})
	ready, waiting := false, true
	s.RegisterDependent("command", func() (bool, string) { return ready, "" }, func() bool { return waiting })
	s.Started()
	for i, step := range []struct{ ready, waiting, want bool }{
		{false, true, false},
		{true, true, true},
		{false, true, true},
		{false, false, false},
		{false, true, true},
	} {
		ready, waiting = step.ready, step.waiting
		if r := s.Readiness(); r.Ready != step.want || r.Parts[0].Ready != ready ||
			r.Parts[0].Waiting != (step.want && !ready) {
			t.Errorf("step %d: %+v", i, r)
		}
	}
}

func TestMetricsAndProfiles(t *testing.T) {
	s := New(Config{})
	s.Register("command", func() (bool, string) { return false, "no" })
	s.Started()
	code, body := get(t, s, "/metrics")
	for _, want := range []string{`cqrsflow_ready{part="command"} 0`, "go_goroutines", "process_start_time_seconds"} {
		if code != 200 || !strings.Contains(body, want) {
			t.Errorf("/metrics responds with %d without %s", code, want)
		}
	}

	for _, path := range []string{"/debug/pprof/", "/debug/pprof/goroutine?debug=1", "/debug/pprof/heap"} {
		if code, _ := get(t, s, path); code != 200 {
			t.Errorf("%s responds with %d", path, code)
		}
	}

	for _, path := range []string{"/nothing", "/debug/pprof/cmdline"} { // cmdline would show secrets in flags
		if code, _ := get(t, s, path); code != 404 {
			t.Errorf("%s responds with %d", path, code)
		}
	}
}

// A website that points its own name to this port gets no profiles.
func TestRebinding(t *testing.T) {
	s := New(Config{Token: "s3cret"})
	for host, want := range map[string]int{
		"[::1]:9080":            200,
		"localhost:9080":        200,
		"command:9080":          200,
		"evil.example.com:9080": 403,
		"evil.example.com":      403,
	} {
		r := httptest.NewRequest(http.MethodGet, "/debug/pprof/", nil)
		r.Host = host
		w := httptest.NewRecorder()
		s.ServeHTTP(w, r)
		if w.Code != want {
			t.Errorf("%s: %d", host, w.Code)
		}

		r.Header.Set("Authorization", "Bearer s3cret")
		w = httptest.NewRecorder()
		s.ServeHTTP(w, r)
		if w.Code != 200 {
			t.Errorf("%s with the token: %d", host, w.Code)
		}
	}
}

func TestReadinessQuotesErrorsOnlyWithTheToken(t *testing.T) {
	const reason = "order.events/3 stopped: no mailbox ada@example.org"
	s := New(Config{Token: "s3cret"})
	s.Register("project/mails", func() (bool, string) { return false, reason })
	s.Started()

	for name, tc := range map[string]struct {
		host, token    string
		summary, whole bool
	}{
		"by address":         {host: "10.0.0.7:9080", summary: true},
		"with a wrong token": {host: "localhost:9080", token: "guess", summary: true},
		"by a domain name":   {host: "evil.example.com"},
		"with the token":     {host: "ops.example.com", token: "s3cret", summary: true, whole: true},
	} {
		t.Run(name, func(t *testing.T) {
			r := httptest.NewRequest(http.MethodGet, "http://"+tc.host+"/readyz", nil)
			r.Header.Set("Authorization", "Bearer "+tc.token)
			w := httptest.NewRecorder()
			s.ServeHTTP(w, r)

			if w.Code != http.StatusServiceUnavailable {
				t.Errorf("the status is %d, want 503", w.Code)
			}

			if got := strings.Contains(w.Body.String(), "order.events/3 stopped"); got != tc.summary {
				t.Errorf("it has the summary: %v, want %v: %s", got, tc.summary, w.Body)
			}

			if got := strings.Contains(w.Body.String(), "ada@example.org"); got != tc.whole {
				t.Errorf("it has the error: %v, want %v: %s", got, tc.whole, w.Body)
			}
		})
	}
}

// Other processes request the nonce, without a token.
func TestNonce(t *testing.T) {
	if code, body := get(t, New(Config{Token: "s3cret", Nonce: "n-1"}), "/nonce"); code != 200 || body != "n-1" {
		t.Errorf("/nonce responds with %d %q", code, body)
	}
}

func TestHandleAsksForTheToken(t *testing.T) {
	for _, c := range []struct {
		token, header string
		want          int
	}{
		{"s3cret", "Bearer s3cret", 204},
		{"s3cret", "Bearer s3cre", 401},
		{"s3cret", "s3cret", 401},
		{"s3cret", "", 401},
		{"", "Bearer ", 403},
		{"", "", 403},
	} {
		s := New(Config{Token: c.token})
		called := false
		s.Handle("POST /jobs/retry", http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			called = true
			w.WriteHeader(204)
		}))
		r := httptest.NewRequest(http.MethodPost, "/jobs/retry", nil)
		if c.header != "" {
			r.Header.Set("Authorization", c.header)
		}

		w := httptest.NewRecorder()
		s.ServeHTTP(w, r)
		if w.Code != c.want || called != (c.want == 204) {
			t.Errorf("token %q, header %q: %d, called %v, want %d", c.token, c.header, w.Code, called, c.want)
		}
		if c.want != 204 && w.Header().Get("Content-Type") != "application/problem+json" {
			t.Errorf("the content type of the rejection is %q", w.Header().Get("Content-Type"))
		}
	}
}

func TestServe(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}

	s := New(Config{})
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- s.Serve(ctx, l) }()
	client := &http.Client{Timeout: 10 * time.Second}
	defer client.CloseIdleConnections()
	resp, err := client.Get("http://" + l.Addr().String() + "/livez")
	if err != nil {
		t.Fatal(err)
	}

	_ = resp.Body.Close()
	if resp.StatusCode != 200 {
		t.Errorf("/livez responds with %d", resp.StatusCode)
	}

	cancel()
	select {
	case err := <-ended:
		if err != nil {
			t.Error(err)
		}
	case <-time.After(10 * time.Second):
		t.Fatal("it does not stop")
	}
}
