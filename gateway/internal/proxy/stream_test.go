package proxy_test

import (
	"context"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/gateway/internal/proxy"
	"github.com/cqrsflow/cqrsflow/internal/access/authn"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/http/sse"
	"github.com/cqrsflow/cqrsflow/internal/testkit/livetest"
)

// session authenticates callers by a header that the gateway removes. It rejects all callers once ended is set.
type session struct{ ended atomic.Bool }

func (s *session) Authenticate(_ context.Context, r *http.Request) (authn.Caller, error) {
	if s.ended.Load() || r.Header.Get("X-Auth-User") == "" {
		return authn.Caller{}, authn.ErrUnauthenticated
	}

	return user(r.Header.Get("X-Auth-User")), nil
}

// A stream outlives its route's timeout and takes no slot of its backend, but it ends with the session. An ordinary
// request does not get these privileges by accepting the content type of streams.
func TestStreams(t *testing.T) {
	t.Parallel()
	for _, place := range []string{"here", "elsewhere"} {
		login := &session{}
		next := make(chan string)
		began := make(chan struct{})
		backend := func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/hangs" {
				close(began)
				<-r.Context().Done()
				w.WriteHeader(http.StatusServiceUnavailable)
				return
			}

			for sse.Begin(w); http.NewResponseController(w).Flush() == nil; {
				select {
				case text := <-next:
					_ = sse.Send(w, "", []byte(text))
				case <-r.Context().Done():
					return
				}
			}
		}
		f := newFixture(t, func(c *proxy.Config) {
			c.Authenticator = login
			c.Streams = sse.New(sse.Config{PerCaller: 1})
			c.Backends = []proxy.Backend{{Name: "one", Handler: http.HandlerFunc(backend), MaxInFlight: 1}}
			if place == "elsewhere" {
				c.Backends[0].Handler, c.Backends[0].URL = nil, startBackend(t, backend)
			}

			c.Table.Routes = []proxy.Route{catchAllRoute("one")}
			c.Table.Routes[0].Timeout = time.Second
		})
		ada := livetest.Open(t, 200, f.url+"/live", "X-Auth-User: ada", "Accept-Encoding: gzip")
		livetest.Open(t, 429, f.url+"/live", "X-Auth-User: ada")
		if got := f.send("GET", "/hangs", "", "X-Auth-User", "bea", "Accept",
			api.EventsContentType); got.status != map[string]int{"here": 503, "elsewhere": 504}[place] {
			t.Fatalf("%s, a request that is no stream: %s", place, got)
		}

		<-began // so it had the only place, and the timeout has passed
		next <- strings.Repeat("x", 100_000) + "end"
		ada.Until(t, "xend")
		login.ended.Store(true)
		next <- "secret"
		ada.Ends(t, "unauthenticated")
	}
}

func TestAFilterWithTooManyValuesGetsAReason(t *testing.T) {
	f := newFixture(t, func(*proxy.Config) {})
	got := f.send("GET", "/v1/orders?limit=1"+strings.Repeat("&customer=0198f0d2-6a51-7c3e-9d44-52b1e7a0c6f3", 10_000),
		"")
	got.expectProblem(t, 400, "malformed_request")
	if !strings.Contains(string(got.body), "at most 100 values") {
		t.Error(got)
	}

	f.send("GET", "/", "", "Cookie", strings.Repeat("x", 65<<10)).expectProblem(t, 431, "malformed_request")
}
