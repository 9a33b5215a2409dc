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

	"github.com/stretchr/testify/assert"

	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/gateway/internal/proxy"
	"github.com/cqrsflow/cqrsflow/internal/access/authn"
	"github.com/cqrsflow/cqrsflow/internal/access/signature"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/http/httpserver"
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

func (r response) echo(t *testing.T) echoed {
	t.Helper()
	var e echoed
	if r.status != http.StatusOK || json.Unmarshal(r.body, &e) != nil {
		t.Fatalf("no echo: %s", r)
	}

	return e
}

// A request is forwarded as it was sent, and the gateway adds the X-Forwarded headers.
func TestRequestIsForwarded(t *testing.T) {
	f := newFixture(t, func(c *proxy.Config) { c.Table = tableTo(startBackend(t, echo)) })
	e := f.send("PUT", "/v1/a%2Db/c;d?q=%zz&x=1;y", "hello", "X-Custom", "mine", "Authorization", "Bearer t",
		"Cqrs-After", "order/1@2").echo(t)
	if e.Method != "PUT" || e.Target != "/v1/a%2Db/c;d?q=%zz&x=1;y" || e.Body != "hello" {
		t.Errorf("it arrived as %+v", e)
	}

	for name, want := range map[string]string{
		"X-Custom":          "mine",
		"Authorization":     "Bearer t",
		"Cqrs-After":        "order/1@2",
		"X-Forwarded-For":   "127.0.0.1",
		"X-Forwarded-Host":  f.addr,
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
	"Remote-User", "Remote-Groups", "X-Remote-User", "X-User", "X-Webauth-User", "X-Consumer-Username",
	"X-Ms-Client-Principal", "X-Script-Name", "X-Original-Uri",
}

// No spoofed header reaches a backend, whether the backend is remote or in the same process.
func TestSpoofedHeaders(t *testing.T) {
	away := tableTo(startBackend(t, echo))
	here := proxy.Table{Routes: []proxy.Route{catchAllRoute("one")}}
	for name, table := range map[string]proxy.Table{"remote": away, "inside": here} {
		f := newFixture(t, func(c *proxy.Config) {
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

		e := f.send("GET", "/x", "", headers...).echo(t)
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

// The request of a client that has sent no key has no earlier attempts, of which a problem would have to warn.
func TestAGeneratedKeyIsNoSignOfARetry(t *testing.T) {
	f := newFixture(t, func(c *proxy.Config) {
		c.Table = tableTo(startBackend(t, echo))
		c.Table.Routes[0].Command = true
	})
	generated := f.send("POST", "/x", "{}").echo(t).Header
	assert.NotEmpty(t, generated.Get("Idempotency-Key"))
	assert.Equal(t, "true", generated.Get("Cqrs-Generated-Key"))

	chosen := f.send("POST", "/x", "{}", "Idempotency-Key", "k", "Cqrs-Generated-Key", "true").echo(t).Header
	assert.Empty(t, chosen.Get("Cqrs-Generated-Key"))
}

// A client cannot use Connection to remove headers. Without its Idempotency-Key, every retry would be a new command.
func TestConnectionRemovesNothing(t *testing.T) {
	f := newFixture(t, func(c *proxy.Config) { c.Table = tableTo(startBackend(t, echo)) })
	e := f.send("POST", "/x", "{}", "Connection", "Idempotency-Key, If-Match",
		"Idempotency-Key", "k-1", "If-Match", `"7"`).echo(t)
	if e.Header.Get("Idempotency-Key") != "k-1" || e.Header.Get("If-Match") != `"7"` ||
		e.Header.Get("Connection") != "" {
		t.Errorf("it arrived with %v", e.Header)
	}
}

// A client cannot use Connection to remove the gateway's own headers.
func TestConnectionKeepsGatewayHeaders(t *testing.T) {
	keys := readKeyring(t)
	f := newFixture(t, func(c *proxy.Config) {
		c.Table = signedTableTo(startBackend(t, echo), keys)
		c.Authenticator = fixedCaller{user("u-1")}
	})
	e := f.send("GET", "/x", "", "Connection", "Cqrs-Principal, X-Forwarded-For").echo(t)
	if e.Header.Get("Cqrs-Principal") == "" || e.Header.Get("X-Forwarded-For") != "127.0.0.1" {
		t.Errorf("it arrived with %v", e.Header)
	}
}

// Only trusted proxies determine where a request came from, and only in X-Forwarded-For.
func TestTrustedProxies(t *testing.T) {
	url := startBackend(t, echo)
	for _, c := range []struct{ trusted, sent, value, want string }{
		{"127.0.0.0/8", "X-Forwarded-For", "6.6.6.6, 203.0.113.7", "203.0.113.7"},
		{"127.0.0.0/8", "X-Forwarded-For", "6.6.6.6, 203.0.113.7, 127.0.0.9", "203.0.113.7"},
		{"127.0.0.0/8", "X-Forwarded-For", "203.0.113.7, nonsense", "127.0.0.1"},
		{"127.0.0.0/8", "Forwarded", "for=203.0.113.7", "127.0.0.1"},
		{"10.0.0.0/8", "X-Forwarded-For", "203.0.113.7", "127.0.0.1"},
	} {
		f := newFixture(t, func(g *proxy.Config) {
			g.Table = tableTo(url)
			g.Proxies = api.Proxies{netip.MustParsePrefix(c.trusted)}
		})
		if e := f.send("GET", "/", "", c.sent, c.value).echo(t); e.Header.Get("X-Forwarded-For") != c.want {
			t.Errorf("%+v: it comes from %s", c, e.Header.Get("X-Forwarded-For"))
		}
	}
}

// Every response has a trace ID and a request ID. The gateway uses the client's IDs if they are valid.
func TestTraceAndRequestID(t *testing.T) {
	f := newFixture(t, func(c *proxy.Config) { c.Table = tableTo(startBackend(t, echo)) })
	const trace = "4bf92f3577b34da6a3ce929d0e0e4736"
	got := f.send("GET", "/", "", "Traceparent", "00-"+trace+"-00f067aa0ba902b7-01",
		"Tracestate", "a=b", "X-Request-Id", "r-1")
	e := got.echo(t)
	if p := e.Header.Get("Traceparent"); !strings.HasPrefix(p, "00-"+trace+"-") || !strings.HasSuffix(p, "-01") ||
		strings.Contains(p, "00f067aa0ba902b7") {
		t.Errorf("traceparent is %s", p)
	}

	if e.Header.Get("X-Request-Id") != "r-1" || e.Header.Get("Tracestate") != "a=b" ||
		got.header.Get("X-Request-Id") != "r-1" || got.header.Get("Cqrs-Trace-Id") != trace {
		t.Errorf("it arrived with %v and the response has %v", e.Header, got.header)
	}

	got = f.send("GET", "/", "", "Traceparent", "00-0-0-0", "Tracestate", "a=b", "X-Request-Id",
		strings.Repeat("x", 200))
	e = got.echo(t)
	if !regexp.MustCompile(`^[0-9a-f]{32}$`).MatchString(got.header.Get("Cqrs-Trace-Id")) ||
		got.header.Get("X-Request-Id") != got.header.Get("Cqrs-Trace-Id") ||
		e.Header.Get("Tracestate") != "" || e.Header.Get("X-Request-Id") != "" {
		t.Errorf("it arrived with %v and the response has %v", e.Header, got.header)
	}
}

// The gateway reveals nothing internal: no headers, no error pages of proxies in front of cqrsflow's roles, and no
// messages of the system.
func TestNothingInternalGetsOut(t *testing.T) {
	t.Parallel()
	url := startBackend(t, func(w http.ResponseWriter, r *http.Request) {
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
	f := newFixture(t, func(c *proxy.Config) {
		c.Table = tableTo(url)
		c.Table.Backends = append(c.Table.Backends, proxy.Backend{Name: "dead", URL: "http://127.0.0.1:1"})
		c.Table.Routes = append(c.Table.Routes, proxy.Route{
			Methods: []string{"GET", "POST"},
			Path:    "/dead",
			Backend: "dead",
		})
	})
	for _, status := range []int{500, 502, 503, 504, 599} {
		f.send("GET", fmt.Sprintf("/%d", status), "").expectProblem(t, 502, "bad_gateway")
	}

	f.send("GET", "/dead", "").expectProblem(t, 503, "unavailable")
	f.send("POST", "/dead", "{}", "Idempotency-Key", "k").expectProblem(t, 503, "unavailable")
	got := f.send("GET", "/200", "")
	if got.status != 200 || got.header.Get("Server") != "" || got.header.Get("X-Powered-By") != "" ||
		got.header.Get("Cqrs-Internal") != "" || got.header.Get("Cqrs-Position") == "" {
		t.Errorf("the response is %s", got)
	}

	for _, path := range []string{"/500", "/dead"} {
		if got := f.send("GET", path, ""); regexp.MustCompile(`internal:|127\.0|refused|dial`).Match(got.body) {
			t.Errorf("the response reveals internals: %s", got)
		}
	}
}

// Problems of a backend are forwarded unchanged.
func TestProblemsOfBackendsPass(t *testing.T) {
	url := startBackend(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/problem+json")
		w.Header().Set("Retry-After", "1")
		w.WriteHeader(503)
		_, _ = io.WriteString(w, `{"code":"projection_behind"}`)
	})
	f := newFixture(t, func(c *proxy.Config) { c.Table = tableTo(url) })
	f.send("GET", "/", "").expectProblem(t, 503, "projection_behind")
}

// A command that was forwarded and got no response may have been accepted. The problem is outcome_unknown, and contains
// the command's ID.
func TestOutcomeUnknown(t *testing.T) {
	t.Parallel()
	url := startBackend(t, func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		panic(http.ErrAbortHandler)
	})
	f := newFixture(t, func(c *proxy.Config) {
		c.Table = tableTo(url)
		c.Table.Routes[0].Command, c.Table.Routes[0].Timeout = true, 1500*time.Millisecond
		c.Table.Routes = append(c.Table.Routes, proxy.Route{
			Methods: []string{"GET"},
			Path:    "/v1/orders",
			Backend: "one",
		})
	})
	f.send("GET", "/v1/orders", "").expectProblem(t, 503, "unavailable") // it changes nothing
	got := f.send("POST", "/v1/orders/o-1/place", "{}", "Idempotency-Key", "k-1")
	got.expectProblem(t, 504, "outcome_unknown")
	if !strings.Contains(string(got.body), `"commandId":"k-1"`) {
		t.Errorf("it does not name the command: %s", got)
	}

	got = f.send("POST", "/v1/orders/o-1/place", "{}", "Idempotency-Key", "")
	if strings.Contains(string(got.body), `"commandId"`) {
		t.Errorf("an empty key, which the API rejects, was replaced: %s", got)
	}

	got = f.send("POST", "/v1/orders/o-1/place", "{}")
	got.expectProblem(t, 504, "outcome_unknown")
	if !regexp.MustCompile(`"commandId":"[0-9a-f-]{36}"`).Match(got.body) {
		t.Errorf("it does not name the command: %s", got)
	}
}

// A backend on another host accepts a principal only if it is signed, and only for the signed request.
func TestTrust(t *testing.T) {
	keys, others := readKeyring(t), readKeyring(t)
	var seen principal.Principal
	behind := httpserver.Trust(keys, slog.New(slog.DiscardHandler),
		http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			seen = principal.FromContext(r.Context())
			echo(w, r)
		}))
	url := startBackend(t, behind.ServeHTTP)
	caller := user("u-1", "clerk", "auditor")
	caller.Session = "s-1"
	f := newFixture(t, func(c *proxy.Config) {
		c.Table = signedTableTo(url, keys)
		c.Authenticator = fixedCaller{caller}
	})
	if e := f.send("GET", "/v1/orders?q=%22a%22&b", "").echo(t); seen.String() != "user:u-1" || seen.Session != "s-1" ||
		!seen.Has("auditor") || e.Header.Get("Cqrs-Principal") != "" {
		t.Errorf("the backend saw %+v, %v", seen, e.Header)
	}

	sign := func(k *signature.Keyring, method, target string, expires time.Time) string {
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
		resp, err := f.client.Do(r)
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
	behind := startBackend(t, httpserver.Trust(keys, slog.New(slog.DiscardHandler), http.HandlerFunc(echo)).ServeHTTP)
	f := newFixture(t, func(c *proxy.Config) {
		c.Table = signedTableTo(behind, keys)
		c.Proxies = api.Proxies{netip.MustParsePrefix("127.0.0.0/8")}
	})
	for _, from := range []string{"192.0.2.7", "2001:db8::7"} {
		if e := f.send("POST", "/v1/auth/login?x", "", "X-Forwarded-For", from, "Cqrs-Source", "mine").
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
		resp, err := f.client.Do(r)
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
func TestInProcessBackendGetsCaller(t *testing.T) {
	var p principal.Principal
	f := newFixture(t, func(cfg *proxy.Config) {
		cfg.Table = proxy.Table{Routes: []proxy.Route{catchAllRoute("one")}}
		cfg.Authenticator = fixedCaller{
			authn.Caller{Principal: principal.Principal{Kind: principal.Service, ID: "react"}},
		}
		cfg.Backends = []proxy.Backend{
			{Name: "one", Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				p = principal.FromContext(r.Context())
			})},
		}
	})
	if got := f.send("GET", "/", ""); got.status != 200 || p.String() != "service:react" {
		t.Errorf("got %s and the principal %v, want 200 and service:react", got, p)
	}
}

func readKeyring(t *testing.T) *signature.Keyring {
	t.Helper()
	k, err := signature.ParseKeyring(secret.GenerateText("k"))
	if err != nil {
		t.Fatal(err)
	}

	return k
}

// signedTableTo is like tableTo, but the gateway signs the caller with keys.
func signedTableTo(url string, keys *signature.Keyring) proxy.Table {
	t := tableTo(url)
	t.Backends[0].Keys = keys
	return t
}

// A backend that is not part of cqrsflow gets the caller signed with a separate key. It gets neither the caller's token
// nor cqrsflow's cookies, and it cannot set these cookies.
func TestForeignBackend(t *testing.T) {
	own, others := readKeyring(t), readKeyring(t)
	var seen principal.Principal
	trust := func(keys *signature.Keyring) string {
		return startBackend(t,
			httpserver.Trust(keys, slog.New(slog.DiscardHandler),
				http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					seen = principal.FromContext(r.Context())
					w.Header()["Set-Cookie"] = []string{"__Host-cqrsflow-console=forged; Secure; Path=/", "theirs=2"}
					echo(w, r)
				})).ServeHTTP)
	}
	f := newFixture(t, func(c *proxy.Config) {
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
	g := f.send("GET", "/billing", "", "Authorization", "Bearer secret",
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

	f.send("GET", "/other", "").expectProblem(t, 401, "unauthenticated") // another key
}

// Only a service without a tenant can choose the tenant, so a backend can trust the header.
func TestTenantHeader(t *testing.T) {
	ada, service := user("ada"), user("billing")
	ada.Tenant = "acme"
	service.Kind = principal.Service
	f := newFixture(t, func(c *proxy.Config) {
		c.Table = tableTo(startBackend(t, echo))
		c.Authenticator = byToken{"ada": ada, "service": service, "nobody's": user("eve")}
	})
	for token, want := range map[string]string{"ada": "acme", "service": "other", "nobody's": ""} {
		if got := f.send("GET", "/v1/a", "", "Authorization", "Bearer "+token, "Cqrs-Tenant", "other").
			echo(t).Header.Get("Cqrs-Tenant"); got != want {
			t.Errorf("%s arrives with the tenant %q, want %q", token, got, want)
		}
	}
}
