package proxy_test

import (
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/netip"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/gateway/internal/proxy"
	"github.com/cqrsflow/cqrsflow/internal/http/auth"
	"github.com/cqrsflow/cqrsflow/internal/http/httpserver"
	"github.com/cqrsflow/cqrsflow/internal/security/secret"
)

// echo responds with the request that it got.
func echo(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(echoed{r.Method, r.RequestURI, r.RemoteAddr, r.Host, r.Header, string(body)})
}

type echoed struct {
	Method, Target, Remote, Host string
	Header                       http.Header
	Body                         string
}

func (g got) echo(t *testing.T) echoed {
	t.Helper()
	var e echoed
	if g.status != http.StatusOK || json.Unmarshal(g.body, &e) != nil {
		t.Fatalf("no echo: %s", g)
	}

	return e
}

// A request is forwarded as it was sent, and the gateway adds the X-Forwarded headers.
func TestHandedOn(t *testing.T) {
	b := newFixture(t, func(c *proxy.Config) { c.Table = to(remote(t, echo)) })
	e := b.send("PUT", "/v1/a%2Db/c;d?q=%zz&x=1;y", "hello", "X-Custom", "mine", "Authorization", "Bearer t",
		"Cqrs-After", "order/1@2").echo(t)
	if e.Method != "PUT" || e.Target != "/v1/a%2Db/c;d?q=%zz&x=1;y" || e.Body != "hello" {
		t.Errorf("it arrived as %+v", e)
	}

	for name, want := range map[string]string{
		"X-Custom":          "mine",
		"Authorization":     "Bearer t",
		"Cqrs-After":        "order/1@2",
		"X-Forwarded-For":   "127.0.0.1",
		"X-Forwarded-Host":  b.addr,
		"X-Forwarded-Proto": "http",
	} {
		if got := strings.Join(e.Header[name], "|"); got != want {
			t.Errorf("%s is %q, want %q", name, got, want)
		}
	}
}

// spoofed lists the headers with which a client may try to forge its identity, its address or its target.
var spoofed = []string{
	"X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto", "X-Forwarded-Port",
	"X-Forwarded-User", "X-Forwarded-Prefix", "Forwarded", "X-Real-Ip", "True-Client-Ip",
	"X-User-Id", "X-User-Roles", "X-Auth-Request-User", "Cqrs-Principal", "Cqrs-Auth", "Cqrs-Anything",
	"X-Original-Url", "X-Rewrite-Url", "X-Http-Method-Override", "Via", "Proxy",
	"X_user_id", "Upgrade", "Http2-Settings", "Origin", "Sec-Fetch-Site",
}

// No spoofed header reaches a backend, whether the backend is remote or in the same process.
func TestSpoofedHeaders(t *testing.T) {
	away := to(remote(t, echo))
	here := proxy.Table{Routes: []proxy.Route{everything("one")}}
	for name, table := range map[string]proxy.Table{"remote": away, "inside": here} {
		b := newFixture(t, func(c *proxy.Config) {
			c.Table = table
			if name == "inside" {
				c.Backends = []proxy.Backend{{Name: "one", Handler: http.HandlerFunc(echo)}}
			}
		})
		var headers []string
		for _, h := range spoofed {
			value := "203.0.113.66, evil"
			if h == "Sec-Fetch-Site" {
				value = "same-origin"
			}

			headers = append(headers, h, value)
		}

		e := b.send("GET", "/x", "", headers...).echo(t)
		for name, values := range e.Header {
			if text := strings.Join(values, "|"); strings.Contains(text, "evil") {
				t.Errorf("%s: %s got through", name, text)
			}
		}

		if !strings.HasPrefix(e.Remote, "127.0.0.1") || strings.Contains(e.Header.Get("X-Forwarded-For"), "203.0.113") {
			t.Errorf("%s: it comes from %s, %v", name, e.Remote, e.Header["X-Forwarded-For"])
		}
	}
}

// A client cannot use Connection to remove headers. Without its Idempotency-Key, every retry would be a new command.
func TestConnectionRemovesNothing(t *testing.T) {
	b := newFixture(t, func(c *proxy.Config) { c.Table = to(remote(t, echo)) })
	e := b.send("POST", "/x", "{}", "Connection", "Idempotency-Key, If-Match",
		"Idempotency-Key", "k-1", "If-Match", `"7"`).echo(t)
	if e.Header.Get("Idempotency-Key") != "k-1" || e.Header.Get("If-Match") != `"7"` ||
		e.Header.Get("Connection") != "" {
		t.Errorf("it arrived with %v", e.Header)
	}
}

// A client cannot use Connection to remove the gateway's own headers.
func TestConnectionRemovesNothingOfOurs(t *testing.T) {
	keys := readKeyring(t)
	b := newFixture(t, func(c *proxy.Config) {
		c.Table = signed(remote(t, echo), keys)
		c.Authenticator = fixedCaller{user("u-1")}
	})
	e := b.send("GET", "/x", "", "Connection", "Cqrs-Principal, X-Forwarded-For").echo(t)
	if e.Header.Get("Cqrs-Principal") == "" || e.Header.Get("X-Forwarded-For") != "127.0.0.1" {
		t.Errorf("it arrived with %v", e.Header)
	}
}

// Only trusted proxies determine where a request came from, and only in X-Forwarded-For.
func TestTrustedProxies(t *testing.T) {
	url := remote(t, echo)
	for _, c := range []struct{ trusted, sent, value, want string }{
		{"127.0.0.0/8", "X-Forwarded-For", "6.6.6.6, 203.0.113.7", "203.0.113.7"},
		{"127.0.0.0/8", "X-Forwarded-For", "6.6.6.6, 203.0.113.7, 127.0.0.9", "203.0.113.7"},
		{"127.0.0.0/8", "X-Forwarded-For", "203.0.113.7, nonsense", "127.0.0.1"},
		{"127.0.0.0/8", "Forwarded", "for=203.0.113.7", "127.0.0.1"},
		{"10.0.0.0/8", "X-Forwarded-For", "203.0.113.7", "127.0.0.1"},
	} {
		b := newFixture(t, func(g *proxy.Config) {
			g.Table = to(url)
			g.Proxies = httpserver.Proxies{netip.MustParsePrefix(c.trusted)}
		})
		if e := b.send("GET", "/", "", c.sent, c.value).echo(t); e.Header.Get("X-Forwarded-For") != c.want {
			t.Errorf("%+v: it comes from %s", c, e.Header.Get("X-Forwarded-For"))
		}
	}
}

// Every response has a trace ID and a request ID. The gateway uses the client's IDs if they are valid.
func TestTraceAndRequestID(t *testing.T) {
	b := newFixture(t, func(c *proxy.Config) { c.Table = to(remote(t, echo)) })
	const trace = "4bf92f3577b34da6a3ce929d0e0e4736"
	g := b.send("GET", "/", "", "Traceparent", "00-"+trace+"-00f067aa0ba902b7-01",
		"Tracestate", "a=b", "X-Request-Id", "r-1")
	e := g.echo(t)
	if p := e.Header.Get("Traceparent"); !strings.HasPrefix(p, "00-"+trace+"-") || !strings.HasSuffix(p, "-01") ||
		strings.Contains(p, "00f067aa0ba902b7") {
		t.Errorf("traceparent is %s", p)
	}

	if e.Header.Get("X-Request-Id") != "r-1" || e.Header.Get("Tracestate") != "a=b" ||
		g.header.Get("X-Request-Id") != "r-1" || g.header.Get("Cqrs-Trace-Id") != trace {
		t.Errorf("it arrived with %v and the response has %v", e.Header, g.header)
	}

	g = b.send("GET", "/", "", "Traceparent", "00-0-0-0", "Tracestate", "a=b", "X-Request-Id", strings.Repeat("x", 200))
	e = g.echo(t)
	if !regexp.MustCompile(`^[0-9a-f]{32}$`).MatchString(g.header.Get("Cqrs-Trace-Id")) ||
		g.header.Get("X-Request-Id") != g.header.Get("Cqrs-Trace-Id") ||
		e.Header.Get("Tracestate") != "" || e.Header.Get("X-Request-Id") != "" {
		t.Errorf("it arrived with %v and the response has %v", e.Header, g.header)
	}
}

// The gateway reveals nothing internal: no headers, no error pages, and no messages of the system.
func TestNothingInternalGetsOut(t *testing.T) {
	url := remote(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Server", "nginx/1.2.3")
		w.Header().Set("X-Powered-By", "PHP")
		w.Header().Set("Cqrs-Internal", "x")
		w.Header().Set("Cqrs-Position", "order/1@2")
		w.Header().Set("Content-Type", "text/html")
		var status int
		_, _ = fmt.Sscanf(r.URL.Path, "/%d", &status)
		w.WriteHeader(status)
		_, _ = io.WriteString(w, "<h1>db-7.internal: connection refused</h1>")
	})
	b := newFixture(t, func(c *proxy.Config) {
		c.Table = to(url)
		c.Table.Backends = append(c.Table.Backends, proxy.Backend{Name: "dead", URL: "http://127.0.0.1:1"})
		c.Table.Routes = append(c.Table.Routes, proxy.Route{
			Methods: []string{"GET", "POST"},
			Path:    "/dead",
			Backend: "dead",
		})
	})
	for _, status := range []int{500, 502, 503, 504, 599} {
		b.send("GET", fmt.Sprintf("/%d", status), "").problem(t, 502, "bad_gateway")
	}

	b.send("GET", "/dead", "").problem(t, 503, "unavailable")
	b.send("POST", "/dead", "{}", "Idempotency-Key", "k").problem(t, 503, "unavailable")
	g := b.send("GET", "/200", "")
	if g.status != 200 || g.header.Get("Server") != "" || g.header.Get("X-Powered-By") != "" ||
		g.header.Get("Cqrs-Internal") != "" || g.header.Get("Cqrs-Position") == "" {
		t.Errorf("the response is %s", g)
	}

	for _, path := range []string{"/500", "/dead"} {
		if g := b.send("GET", path, ""); regexp.MustCompile(`internal:|127\.0|refused|dial`).Match(g.body) {
			t.Errorf("the response reveals internals: %s", g)
		}
	}
}

// Problems of a backend are forwarded unchanged.
func TestProblemsOfBackendsPass(t *testing.T) {
	url := remote(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/problem+json")
		w.Header().Set("Retry-After", "1")
		w.WriteHeader(503)
		_, _ = io.WriteString(w, `{"code":"projection_behind"}`)
	})
	b := newFixture(t, func(c *proxy.Config) { c.Table = to(url) })
	b.send("GET", "/", "").problem(t, 503, "projection_behind")
}

// A command that was forwarded and got no response may have been accepted. The problem is outcome_unknown, and contains
// the command's ID.
func TestOutcomeUnknown(t *testing.T) {
	url := remote(t, func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		panic(http.ErrAbortHandler)
	})
	b := newFixture(t, func(c *proxy.Config) {
		c.Table = to(url)
		c.Table.Routes[0].Command, c.Table.Routes[0].Timeout = true, 1500*time.Millisecond
		c.Table.Routes = append(c.Table.Routes, proxy.Route{
			Methods: []string{"GET"},
			Path:    "/v1/orders",
			Backend: "one",
		})
	})
	b.send("GET", "/v1/orders", "").problem(t, 503, "unavailable") // it changes nothing
	g := b.send("POST", "/v1/orders/o-1/place", "{}", "Idempotency-Key", "k-1")
	g.problem(t, 504, "outcome_unknown")
	if !strings.Contains(string(g.body), `"commandId":"k-1"`) {
		t.Errorf("it does not name the command: %s", g)
	}

	g = b.send("POST", "/v1/orders/o-1/place", "{}", "Idempotency-Key", "")
	if strings.Contains(string(g.body), `"commandId"`) {
		t.Errorf("an empty key, which the API rejects, was replaced: %s", g)
	}

	g = b.send("POST", "/v1/orders/o-1/place", "{}")
	g.problem(t, 504, "outcome_unknown")
	if !regexp.MustCompile(`"commandId":"[0-9a-f-]{36}"`).Match(g.body) {
		t.Errorf("it does not name the command: %s", g)
	}
}

// A backend on another host accepts a principal only if it is signed, and only for the signed request.
func TestTrust(t *testing.T) {
	keys, others := readKeyring(t), readKeyring(t)
	var seen principal.Principal
	behind := auth.Trust(keys, slog.New(slog.DiscardHandler),
		http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			seen = principal.FromContext(r.Context())
			echo(w, r)
		}))
	url := remote(t, behind.ServeHTTP)
	caller := user("u-1", "clerk", "auditor")
	caller.Session = "s-1"
	b := newFixture(t, func(c *proxy.Config) {
		c.Table = signed(url, keys)
		c.Authenticator = fixedCaller{caller}
	})
	if e := b.send("GET", "/v1/orders?q=%22a%22&b", "").echo(t); seen.String() != "user:u-1" || seen.Session != "s-1" ||
		!seen.Has("auditor") || e.Header.Get("Cqrs-Principal") != "" {
		t.Errorf("the backend saw %+v, %v", seen, e.Header)
	}

	sign := func(k *principal.Keyring, method, target string, expires time.Time) string {
		v, err := k.SignRequest(principal.Principal{Kind: principal.User, ID: "u-1"}, method, target, expires)
		if err != nil {
			t.Fatal(err)
		}

		return v
	}
	soon := time.Now().Add(time.Minute)
	for name, c := range map[string]struct {
		value string
		ok    bool
	}{
		"its own":       {sign(keys, "GET", "/a?b", soon), true},
		"of another":    {sign(keys, "GET", "/a?c", soon), false},
		"other method":  {sign(keys, "POST", "/a?b", soon), false},
		"of other keys": {sign(others, "GET", "/a?b", soon), false},
		"expired":       {sign(keys, "GET", "/a?b", time.Now().Add(-2*time.Second)), false},
		"none":          {"u-1", false},
	} {
		seen = principal.Principal{}
		r, _ := http.NewRequestWithContext(t.Context(), "GET", url+"/a?b", nil)
		r.Header.Set("Cqrs-Principal", c.value)
		resp, err := b.client.Do(r)
		if err != nil {
			t.Fatal(err)
		}

		_ = resp.Body.Close()
		if ok := resp.StatusCode == 200 && seen.ID == "u-1"; ok != c.ok ||
			!ok && (resp.StatusCode != 401 || seen.ID != "") {
			t.Errorf("a principal signed for %s: %d, %v", name, resp.StatusCode, seen)
		}
	}
}

// A backend on another host accepts the source address of a request only if it is signed. So no setting has to name the
// gateways, and a client that guesses passwords does not slow down the other clients of the same gateway.
func TestTrustedSource(t *testing.T) {
	keys := readKeyring(t)
	behind := remote(t, auth.Trust(keys, slog.New(slog.DiscardHandler), http.HandlerFunc(echo)).ServeHTTP)
	b := newFixture(t, func(c *proxy.Config) {
		c.Table = signed(behind, keys)
		c.Proxies = httpserver.Proxies{netip.MustParsePrefix("127.0.0.0/8")}
	})
	for _, from := range []string{"192.0.2.7", "2001:db8::7"} {
		if e := b.send("POST", "/v1/auth/login?x", "", "X-Forwarded-For", from, "Cqrs-Source", "mine").
			echo(t); !strings.HasPrefix(strings.Trim(e.Remote, "["), from) || e.Header.Get("Cqrs-Source") != "" {
			t.Errorf("from %s: %+v", from, e)
		}
	}

	soon := time.Now().Add(time.Minute)
	good := keys.SignSource(netip.MustParseAddr("192.0.2.7"), "GET", "/a", soon)
	for _, values := range [][]string{
		{"192.0.2.7"},
		{readKeyring(t).SignSource(netip.MustParseAddr("192.0.2.7"), "GET", "/a", soon)},
		{good, good},
	} {
		r, _ := http.NewRequestWithContext(t.Context(), "GET", behind+"/a", nil)
		r.Header["Cqrs-Source"] = values
		resp, err := b.client.Do(r)
		if err != nil {
			t.Fatal(err)
		}

		_ = resp.Body.Close()
		if resp.StatusCode != 401 {
			t.Errorf("%q is accepted: %d", values, resp.StatusCode)
		}
	}
}

// In the same process, the caller is in the context.
func TestCallerInside(t *testing.T) {
	var p principal.Principal
	b := newFixture(t, func(cfg *proxy.Config) {
		cfg.Table = proxy.Table{Routes: []proxy.Route{everything("one")}}
		cfg.Authenticator = fixedCaller{
			auth.Caller{Principal: principal.Principal{Kind: principal.Service, ID: "react"}},
		}
		cfg.Backends = []proxy.Backend{
			{Name: "one", Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				p = principal.FromContext(r.Context())
			})},
		}
	})
	if g := b.send("GET", "/", ""); g.status != 200 || p.String() != "service:react" {
		t.Errorf("got %s and the principal %v, want 200 and service:react", g, p)
	}
}

func readKeyring(t *testing.T) *principal.Keyring {
	t.Helper()
	k, err := principal.ParseKeyring(secret.GenerateText("k"))
	if err != nil {
		t.Fatal(err)
	}

	return k
}

// signedTableTo is like tableTo, but the gateway signs the caller with keys.
func signed(url string, keys *principal.Keyring) proxy.Table {
	t := to(url)
	t.Backends[0].Keys = keys
	return t
}

// A backend that is not part of cqrsflow gets the caller signed with a separate key. It gets neither the caller's token
// nor cqrsflow's cookies, and it cannot set these cookies.
func TestForeignBackend(t *testing.T) {
	own, others := readKeyring(t), readKeyring(t)
	var seen principal.Principal
	trust := func(keys *principal.Keyring) string {
		return remote(t,
			auth.Trust(keys, slog.New(slog.DiscardHandler),
				http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					seen = principal.FromContext(r.Context())
					w.Header()["Set-Cookie"] = []string{"__Host-cqrsflow-console=forged; Secure; Path=/", "theirs=2"}
					echo(w, r)
				})).ServeHTTP)
	}
	b := newFixture(t, func(c *proxy.Config) {
		c.Authenticator = fixedCaller{user("u-1", "clerk")}
		c.Backends = []proxy.Backend{
			{Name: "billing", URL: trust(own), Keys: own},
			{Name: "other", URL: trust(others), Keys: own},
		}
		c.Table.Routes = []proxy.Route{
			{Methods: []string{"GET"}, Path: "/billing", Backend: "billing"},
			{Methods: []string{"GET"}, Path: "/other", Backend: "other"},
		}
	})
	g := b.send("GET", "/billing", "", "Authorization", "Bearer secret",
		"Cookie", "__Host-cqrsflow-console=secret; theirs=1; __Host-cqrsflow-device=secret")
	e := g.echo(t)
	if seen.String() != "user:u-1" || !seen.Has("clerk") {
		t.Errorf("the caller is %+v", seen)
	}
	if strings.Contains(fmt.Sprint(e.Header), "secret") || e.Header.Get("Cookie") != "theirs=1" {
		t.Errorf("it got %v", e.Header)
	}

	if got := g.header["Set-Cookie"]; len(got) != 1 || got[0] != "theirs=2" {
		t.Errorf("it set the cookies %v", got)
	}

	b.send("GET", "/other", "").problem(t, 401, "unauthenticated") // another key
}

// Only a service without a tenant can choose the tenant, so a backend can trust the header.
func TestTenantHeader(t *testing.T) {
	ada, service := user("ada"), user("billing")
	ada.Tenant = "acme"
	service.Kind = principal.Service
	b := newFixture(t, func(c *proxy.Config) {
		c.Table = to(remote(t, echo))
		c.Authenticator = byToken{"ada": ada, "service": service, "nobody's": user("eve")}
	})
	for token, want := range map[string]string{"ada": "acme", "service": "other", "nobody's": ""} {
		if got := b.send("GET", "/v1/a", "", "Authorization", "Bearer "+token, "Cqrs-Tenant", "other").
			echo(t).Header.Get("Cqrs-Tenant"); got != want {
			t.Errorf("%s arrives with the tenant %q, want %q", token, got, want)
		}
	}
}
