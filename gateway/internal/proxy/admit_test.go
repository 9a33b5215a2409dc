package proxy_test

import (
	"context"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/gateway/internal/limit"
	"github.com/cqrsflow/cqrsflow/gateway/internal/proxy"
	"github.com/cqrsflow/cqrsflow/internal/access/authn"
)

// fixedCaller is an Authenticator for which every request has the same caller.
type fixedCaller struct{ caller authn.Caller }

func (e fixedCaller) Authenticate(context.Context, *http.Request) (authn.Caller, error) {
	return e.caller, nil
}

// user returns the caller of a user's requests.
func user(id string, roles ...string) authn.Caller {
	return authn.Caller{Principal: principal.Principal{Kind: principal.User, ID: id, Roles: roles}}
}

// byToken is an Authenticator that identifies callers by their tokens.
type byToken map[string]authn.Caller

func (b byToken) Authenticate(_ context.Context, r *http.Request) (authn.Caller, error) {
	token, _ := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ")
	if token == "nobody can say" {
		return authn.Caller{}, event.ErrUnavailable
	}

	c, ok := b[token]
	if !ok {
		return authn.Caller{}, authn.ErrUnauthenticated
	}

	return c, nil
}

// A route is open, for everybody with a token, or for some roles. Callers that cannot be identified are rejected.
func TestRouteAccess(t *testing.T) {
	reached := 0
	f := newFixture(t, func(c *proxy.Config) {
		c.Authenticator = byToken{"ada": user("ada", "customer"), "root": user("root", "auditor", "admin")}
		c.Backends = []proxy.Backend{
			{Name: "one", Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) { reached++ })},
		}
		c.Table.Routes = []proxy.Route{
			{Methods: []string{"GET"}, Path: "/open", Backend: "one", Open: true},
			{Methods: []string{"GET"}, Path: "/token", Backend: "one"},
			{Methods: []string{"GET"}, Path: "/roles", Backend: "one", Roles: []string{"admin", "clerk"}},
		}
	})
	for _, c := range []struct {
		path, token string
		status      int
		code        string
	}{
		{"/open", "", 200, ""},
		{"/open", "bad", 200, ""},
		{"/token", "", 401, "unauthenticated"},
		{"/token", "bad", 401, "unauthenticated"},
		{"/token", "ada", 200, ""},
		{"/token", "nobody can say", 503, "unavailable"},
		{"/roles", "", 401, "unauthenticated"},
		{"/roles", "ada", 403, "permission_denied"},
		{"/roles", "root", 200, ""},
		{"/nowhere", "", 404, "not_found"},
	} {
		before := reached
		g := f.send("GET", c.path, "", "Authorization", "Bearer "+c.token)
		if g.status != c.status || g.code() != c.code || (g.status == 200) != (reached > before) {
			t.Errorf("%s as %q: %s, want %d %s", c.path, c.token, g, c.status, c.code)
		}

		want := "Bearer"
		if c.token != "" {
			want = `Bearer error="invalid_token"`
		}

		if got := g.header.Get("WWW-Authenticate"); g.status == 401 && got != want {
			t.Errorf("%s as %q: WWW-Authenticate is %q, want %q", c.path, c.token, got, want)
		}
		if g.status == 403 && !strings.Contains(string(g.body), "the role admin or clerk.") {
			t.Errorf("%s as %q: the response does not name the missing role: %s", c.path, c.token, g)
		}
	}
}

// A caller who has used up a limit gets Retry-After, and other callers are not affected. Requests that cannot be
// counted are rejected.
func TestLimits(t *testing.T) {
	f := newFixture(t, func(c *proxy.Config) {
		c.Limiter = limit.New(nil)
		c.Authenticator = byToken{"ada": user("ada"), "bea": user("bea")}
		c.Backends = []proxy.Backend{
			{Name: "one", Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})},
		}
		two := limit.Limit{Name: "two", Requests: 2, Window: time.Minute}
		c.Table.Routes = []proxy.Route{
			{
				Methods: []string{"GET"},
				Path:    "/a",
				Backend: "one",
				Limits:  []proxy.RouteLimit{{Limit: two, By: proxy.ByPrincipal}},
			},
			{
				Methods: []string{"GET"},
				Path:    "/login",
				Backend: "one",
				Open:    true,
				Limits:  []proxy.RouteLimit{{Limit: two, By: proxy.ByAddress}},
			},
			{
				Methods: []string{"GET"},
				Path:    "/uncountable",
				Backend: "one",
				Limits:  []proxy.RouteLimit{{By: proxy.ByRoute}},
			},
		}
	})
	for i, want := range []int{200, 200, 429} {
		got := f.send("GET", "/a", "", "Authorization", "Bearer ada")
		if got.status != want || got.header.Get("RateLimit-Policy") != `"two";q=2;w=60` ||
			!strings.HasPrefix(got.header.Get("RateLimit"), `"two";r=`) {
			t.Errorf("request %d: %s", i, got)
		}

		if want == 429 {
			got.expectProblem(t, 429, "rate_limited")
			if wait, err := strconv.Atoi(got.header.Get("Retry-After")); err != nil || wait < 50 || wait > 62 {
				t.Errorf("Retry-After is %q", got.header.Get("Retry-After"))
			}
		}

		// These requests all count for one address, whatever the header contains.
		f.send("GET", "/login", "", "X-Forwarded-For", string(rune('1'+i))+".1.1.1")
	}

	if got := f.send("GET", "/a", "", "Authorization", "Bearer bea"); got.status != 200 {
		t.Errorf("another caller: %s", got)
	}

	f.send("GET", "/login", "").expectProblem(t, 429, "rate_limited")
	f.send("GET", "/uncountable", "", "Authorization", "Bearer ada").expectProblem(t, 503, "unavailable")
}

// Paths that could be read in two ways are rejected.
func TestPathTricks(t *testing.T) {
	f := newFixture(t, func(c *proxy.Config) {
		c.Table = tableTo(startBackend(t, echo))
		c.Table.Routes = []proxy.Route{
			{Methods: []string{"GET"}, Path: "/v1/orders/{id}", Backend: "one"},
			{Methods: []string{"GET"}, Path: "/v1/commands/{id}", Backend: "one", EncodedSlash: true},
			{Methods: []string{"GET", "POST"}, Path: "/files/{path...}", Backend: "one"},
		}
	})
	for path, want := range map[string]int{
		"/v1/orders/o-1":             200,
		"/v1/orders/o%2D1":           200,
		"/v1/orders/a.b":             200,
		"/v1/orders/...":             200,
		"/v1/orders/..":              400,
		"/v1/orders/.":               400,
		"/v1/orders/%2e%2e":          400,
		"/v1/orders/%2E.":            400,
		"/v1/orders/..;x=1":          400,
		"/v1/orders/..%3bx":          400,
		"/v1/orders/a%2fb":           400,
		"/v1/orders/..%2f..%2fadmin": 400,
		"/v1/orders/a%5cb":           400,
		"/v1/orders/a\\b":            400,
		"/v1/orders/a%00b":           400,
		"/v1/orders/a%0d%0aX: y":     400,
		"/v1/commands/a%2Fb":         200,
		"/v1/commands/..%2Fb":        400,
		"//v1/orders/o-1":            404,
		"/v1//orders/o-1":            404,
		"/v1/orders//":               404,
		"/v1/orders/":                404,
		"/v1/orders/o-1/":            404,
		"/V1/orders/o-1":             404,
		"/":                          404,
		"/files/a/b/c":               200,
		"/files/a/../b":              400,
		"/files/a//b":                404,
		"/files/":                    200,
		"/files/a/":                  200,
		"/files//":                   404,
		"/v1/orders/%252e%252e":      200, // decoded once, this is the text %2e%2e
	} {
		r := rawRequest(t, f.addr, "GET "+path+" HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n")
		if r.status != want {
			t.Errorf("%s: %s, want %d", path, r, want)
		}

		if want == 200 {
			if e := r.echo(t); e.Target != path {
				t.Errorf("%s arrived as %s", path, e.Target)
			}
		}
	}
}

// A method without a route gets 405 with the header Allow. A route for GET also serves HEAD.
func TestMethods(t *testing.T) {
	f := newFixture(t, func(c *proxy.Config) {
		c.Table = tableTo(startBackend(t, echo))
		c.Table.Routes = []proxy.Route{
			{Methods: []string{"GET"}, Path: "/a", Backend: "one"},
			{Methods: []string{"POST"}, Path: "/{x}", Backend: "one"},
		}
	})
	got := f.send("DELETE", "/a", "")
	got.expectProblem(t, 405, "method_not_allowed")
	if got.header.Get("Allow") != "GET, HEAD, POST" {
		t.Errorf("Allow is %q", got.header.Get("Allow"))
	}

	if got := f.send("HEAD", "/a", ""); got.status != 200 || len(got.body) != 0 {
		t.Errorf("HEAD: %s", got)
	}

	if e := f.send("POST", "/a", "x").echo(t); e.Method != "POST" {
		t.Errorf("POST arrived as %s", e.Method)
	}

	for _, m := range []string{"TRACE", "CONNECT", "OPTIONS", "BREW"} {
		f.send(m, "/a", "").expectProblem(t, 405, "method_not_allowed")
	}
}

// Opening a route to anonymous callers does not keep services from naming a tenant there.
func TestTenantOnOpenRoutes(t *testing.T) {
	tenants := make(chan string, 1)
	record := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { tenants <- r.Header.Get("Cqrs-Tenant") })
	f := newFixture(t, func(c *proxy.Config) {
		c.Authenticator = byToken{"service": {Principal: principal.Principal{Kind: principal.Service, ID: "cli"}}}
		c.Backends = []proxy.Backend{{Name: "one", Handler: record}}
		c.Table.Routes = []proxy.Route{{Methods: []string{"GET"}, Path: "/open", Backend: "one", Open: true}}
	})

	for token, want := range map[string]string{"service": "acme", "invalid": ""} {
		t.Run(token, func(t *testing.T) {
			if g := f.send("GET", "/open", "", "Authorization", "Bearer "+token, "Cqrs-Tenant",
				"acme"); g.status != 200 {
				t.Fatalf("got %s, want 200", g)
			}

			if got := <-tenants; got != want {
				t.Errorf("the backend gets the tenant %q, want %q", got, want)
			}
		})
	}
}
