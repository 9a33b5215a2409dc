package proxy_test

import (
	"io"
	"net/http"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/gateway/internal/limit"
	"github.com/cqrsflow/cqrsflow/gateway/internal/proxy"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/testkit/texttest"
)

// A client with an IPv6 address has 2^64 of them, so a /64 counts as one address. An IPv4 address counts as itself,
// however it is written.
func TestLimitsByNetwork(t *testing.T) {
	f := newFixture(t, func(c *proxy.Config) {
		c.Limiter = limit.New(nil)
		c.Proxies = api.Proxies{netip.MustParsePrefix("127.0.0.0/8")}
		c.Table = tableTo(startBackend(t, echo))
		c.Table.Routes[0].Limits = []proxy.RouteLimit{
			{Limit: limit.Limit{Name: "one", Requests: 1, Window: time.Hour}, By: proxy.ByAddress},
		}
	})
	for _, c := range []struct {
		from string
		ok   bool
	}{
		{"2001:db8::1", true},
		{"2001:db8::2", false},
		{"2001:db8::ffff:ffff:ffff:ffff", false},
		{"2001:db8:0:1::1", true},
		{"192.0.2.1", true},
		{"::ffff:192.0.2.1", false},
		{"192.0.2.2", true},
	} {
		if got := f.send("GET", "/", "", "X-Forwarded-For", c.from); (got.status == 200) != c.ok ||
			!c.ok && got.status != 429 {
			t.Errorf("%s: got %s, want 200 for the first request of a network and 429 afterwards", c.from, got)
		}
	}
}

func TestEveryFormOfABatchCountsTheSame(t *testing.T) {
	backend := startBackend(t, func(http.ResponseWriter, *http.Request) {})
	for form, body := range texttest.Forms(strings.Repeat("{}\n", 10)) {
		f := newFixture(t, func(c *proxy.Config) {
			c.Limiter = limit.New(nil)
			c.Table = tableTo(backend)
			c.Table.Routes[0].Batch = true
			c.Table.Routes[0].Limits = []proxy.RouteLimit{
				{Limit: limit.Limit{Name: "hourly", Requests: 100, Window: time.Hour}, By: proxy.ByAddress},
			}
		})
		if got := f.send("POST", "/", body).header.Get("RateLimit"); !strings.Contains(got, "r=90;") {
			t.Errorf("%s: the header RateLimit is %s, but 90 requests must remain", form, got)
		}
	}
}

// A batch of n commands counts as n requests, whether or not the gateway reads the whole batch before forwarding it. A
// batch may exceed the limit. The next batch is then rejected as a whole.
func TestABatchCountsByLines(t *testing.T) {
	var arrived atomic.Int64
	handler := func(w http.ResponseWriter, r *http.Request) {
		if body, err := io.ReadAll(r.Body); err == nil {
			arrived.Add(int64(strings.Count(string(body), "{")))
			return
		}

		http.Error(w, "incomplete", http.StatusBadRequest)
	}
	short := "{}\n"
	long := "{" + strings.Repeat("x", 10_000) + "}\r\n\n"
	for name, line := range map[string]string{"short": short, "long": long} {
		arrived.Store(0)
		f := newFixture(t, func(c *proxy.Config) {
			c.Limiter = limit.New(nil)
			c.Table = tableTo(startBackend(t, handler))
			c.Table.Routes[0].Batch = true
			c.Table.Routes[0].Limits = []proxy.RouteLimit{
				{Limit: limit.Limit{Name: "hourly", Requests: 100, Window: time.Hour}, By: proxy.ByAddress},
			}
		})
		for i := range 2 {
			if got := f.send("POST", "/", strings.Repeat(line, 60)); got.status != 200 ||
				arrived.Load() != int64(60*(i+1)) {
				t.Errorf("%s: batch %d of 60 lines: %s; %d arrived", name, i, got, arrived.Load())
			}
		}

		f.send("POST", "/", line).expectProblem(t, 429, "rate_limited")
	}

	f := newFixture(t, func(c *proxy.Config) {
		c.Limiter = limit.New(nil)
		c.Table = tableTo(startBackend(t, handler))
		c.Table.Routes[0].Batch = true
		c.Table.Routes[0].Limits = []proxy.RouteLimit{
			{Limit: limit.Limit{Name: "hourly", Requests: 100, Window: time.Hour}, By: proxy.ByAddress},
		}
	})
	if got := f.send("POST", "/", strings.Repeat(short, 100)); got.status != 200 ||
		!strings.Contains(got.header.Get("RateLimit"), "r=0;") || len(got.header.Values("RateLimit")) != 1 {
		t.Errorf("exactly 100: %s", got)
	}

	f.send("GET", "/", "").expectProblem(t, 429, "rate_limited")
}

// Two limits with the same name, for example one in a file and a built-in one, are counted separately. Neither resets
// the other.
func TestLimitsOfOneName(t *testing.T) {
	f := newFixture(t, func(c *proxy.Config) {
		c.Limiter = limit.New(nil)
		c.Authenticator = fixedCaller{user("ada")}
		c.Table = tableTo(startBackend(t, echo))
		second := limit.Limit{Name: "requests", Requests: 1000, Window: time.Second}
		hour := limit.Limit{Name: "requests", Requests: 2, Window: time.Hour}
		c.Table.Routes = []proxy.Route{
			{
				Methods: []string{"GET"},
				Path:    "/many",
				Backend: "one",
				Limits:  []proxy.RouteLimit{{Limit: second, By: proxy.ByPrincipal}},
			},
			{
				Methods: []string{"GET"},
				Path:    "/few",
				Backend: "one",
				Limits:  []proxy.RouteLimit{{Limit: hour, By: proxy.ByPrincipal}},
			},
		}
	})
	for i, want := range []int{200, 200, 429, 429} {
		f.send("GET", "/many", "").echo(t)
		if got := f.send("GET", "/few", ""); got.status != want {
			t.Errorf("request %d: %s", i, got)
		}
	}
}
