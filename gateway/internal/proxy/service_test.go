package proxy_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/gateway/internal/proxy"
	"github.com/cqrsflow/cqrsflow/internal/access/signature"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/testkit/docpage"
)

// serviceTable returns a table that routes all paths below the prefix to a custom backend.
func serviceTable(address, prefix string) proxy.Table {
	below := catchAllRoute("service")
	below.Path = prefix + below.Path
	return proxy.Table{
		Backends: []proxy.Backend{{Name: "service", URL: address, StripPrefix: prefix}},
		Routes:   []proxy.Route{below},
	}
}

// secretFile writes a file, and returns its path.
func secretFile(t *testing.T, content string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "secret")
	require.NoError(t, os.WriteFile(path, []byte(content), 0o600))
	return path
}

func TestPrefixIsReplaced(t *testing.T) {
	address := startBackend(t, echo)
	for _, c := range []struct{ prefix, base, sent, want string }{
		{"/billing", "", "/billing/invoices/7?a=%zz", "/invoices/7?a=%zz"},
		{"/billing", "", "/billing/invoices/", "/invoices/"},
		{"/billing", "", "/billing/", "/"},
		{"/billing", "", "/billing", "/"},
		{"/billing", "", "/billing/billing/7", "/billing/7"},
		{"/billing", "", "/%62illing/a%2Db%20c%3F%252e", "/a%2Db%20c%3F%252e"},
		{"/billing", "", "/billing/a%2Fb", "/a%2Fb"},
		{"/v1/billing", "/api/v2", "/v1/billing/invoices", "/api/v2/invoices"},
		{"/billing", "/api/", "/billing/", "/api/"},
		{"/billing", "/api", "/billing", "/api"},
		{"", "/api", "/invoices", "/api/invoices"},
	} {
		keys := readKeyring(t)
		f := newFixture(t, func(cfg *proxy.Config) {
			cfg.Authenticator = fixedCaller{user("ada")}
			cfg.Table = serviceTable(address+c.base, c.prefix)
			cfg.Table.Backends[0].Keys = keys
			cfg.Table.Routes[0].EncodedSlash = true
			if c.prefix != "" {
				root := proxy.Route{Methods: []string{"GET"}, Path: c.prefix, Backend: "service"}
				cfg.Table.Routes = append(cfg.Table.Routes, root)
			}
		})
		got := f.send("GET", c.sent, "", "X-Forwarded-Prefix", "//evil.example").echo(t)
		assert.Equal(t, c.want, got.Target, c)
		assert.Equal(t, c.prefix, got.Header.Get("X-Forwarded-Prefix"), c)
		_, err := keys.VerifyRequest(got.Header.Get(signature.RequestHeader), "GET", got.Target, time.Now())
		assert.NoError(t, err, "the signature must cover the path that the backend receives: %v", c)
	}
}

func TestNoPathLeavesThePrefix(t *testing.T) {
	address := startBackend(t, func(_ http.ResponseWriter, r *http.Request) {
		t.Errorf("the backend has received %s", r.RequestURI)
	})
	f := newFixture(t, func(c *proxy.Config) {
		c.Table = serviceTable(address+"/public", "/billing")
		c.Table.Routes[0].EncodedSlash = true
	})
	for path, status := range map[string]int{
		"/billing/../admin":         400,
		"/billing/%2e%2E/admin":     400,
		"/billing/..%2Fadmin":       400,
		"/billing/a%2F..%2F..%2Fb":  400,
		"/billing/..;/admin":        400,
		"/billing/..%5Cadmin":       400,
		"/billing/..":               400,
		"/billing../admin":          404,
		"/billing-admin/x":          404,
		"/billing%2Fx/y":            404,
		"/billing//evil.example/":   404,
		"/billing@evil.example/x/y": 404,
	} {
		got := rawRequest(t, f.addr, "GET "+path+" HTTP/1.1\r\nHost: x\r\n\r\n")
		assert.Equal(t, status, got.status, path)
	}
}

func TestRedirectsAndCookiesGetThePrefix(t *testing.T) {
	address := startBackend(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set(r.FormValue("name"), r.FormValue("value"))
		w.WriteHeader(http.StatusFound)
	})
	for _, c := range []struct{ prefix, base, name, sent, want string }{
		{"/billing", "", "Location", "/invoices/?a=b%20c#d", "/billing/invoices/?a=b%20c#d"},
		{"/billing", "", "Location", "/", "/billing/"},
		{"/billing", "", "Location", "/a%2Fb", "/billing/a%2Fb"},
		{"/billing", "", "Location", "/billing/invoices/", "/billing/invoices/"},
		{"/billing", "", "Location", "/billing-rules", "/billing/billing-rules"},
		{"/billing", "", "Location", address + "/invoices/", "/billing/invoices/"},
		{"/billing", "", "Location", address, "/billing/"},
		{"/billing", "", "Location", "https://shop.example/invoices/", "https://shop.example/billing/invoices/"},
		{"/billing", "", "Location", "https://bank.example/pay", "https://bank.example/pay"},
		{"/billing", "", "Location", "//bank.example/pay", "//bank.example/pay"},
		{"/billing", "", "Location", "shop:/paid", "shop:/paid"},
		{"/billing", "", "Location", "../7", "../7"},
		{"/billing", "", "Location", "?page=2", "?page=2"},
		{"/billing", "/api", "Content-Location", "/api/7", "/billing/7"},
		{"/billing", "/api", "Location", "/apiary", "/apiary"},
		{"", "", "Location", address + "/invoices/", "/invoices/"},
		{"", "", "Location", address + "//evil.example", "/.//evil.example"},
		{"", "/api", "Location", "/api//evil.example", "/.//evil.example"},
		{"/billing", "", "Set-Cookie", "path=/a; path=/admin; Secure", "path=/a; path=/billing/admin; Secure"},
		{"/billing", "", "Set-Cookie", "__Host-id=1; Path=/; Secure", "__Host-id=1; Path=/; Secure"},
		{"", "/api", "Set-Cookie", "id=1; Path=/api", "id=1; Path=/"},
	} {
		f := newFixture(t, func(cfg *proxy.Config) { cfg.Table = serviceTable(address+c.base, c.prefix) })
		query := url.Values{"name": {c.name}, "value": {c.sent}}
		got := f.send("GET", c.prefix+"/x?"+query.Encode(), "", "Host", "shop.example")
		assert.Equal(t, c.want, got.header.Get(c.name), c)
	}
}

func TestPrefixOfAProxyComesFirst(t *testing.T) {
	address := startBackend(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Location", "/invoices/7")
		echo(w, r)
	})
	f := newFixture(t, func(c *proxy.Config) {
		c.Proxies = api.Proxies{netip.MustParsePrefix("127.0.0.0/8")}
		c.Table = serviceTable(address, "/billing")
	})
	got := f.send("POST", "/billing/invoices/", "", "X-Forwarded-Prefix", "/shop/")
	assert.Equal(t, []string{"/shop/billing"}, got.echo(t).Header["X-Forwarded-Prefix"])
	assert.Equal(t, "/shop/billing/invoices/7", got.header.Get("Location"))
}

func TestCookiesOfAServiceArriveUnchanged(t *testing.T) {
	f := newFixture(t, func(c *proxy.Config) { c.Table = serviceTable(startBackend(t, echo), "") })
	got := f.send("GET", "/", "", "Cookie", `cart={"a":1}; __Host-cqrsflow-session=1; user[name]=Zoë; text="a\054b"`)
	assert.Equal(t, `cart={"a":1}; user[name]=Zoë; text="a\054b"`, got.echo(t).Header.Get("Cookie"))
}

func TestRoutesMayEndInASlash(t *testing.T) {
	f := newFixture(t, func(c *proxy.Config) {
		c.Table = parse(t, `
backends: {service: {address: "`+startBackend(t, echo)+`"}}
routes: [{get: /invoices/, backend: service}, {get: "/invoices/{id}/", backend: service}]`)
	})
	for _, path := range []string{"/invoices/", "/invoices/7/"} {
		assert.Equal(t, path, f.send("GET", path, "").echo(t).Target)
	}

	for _, path := range []string{"/invoices", "/invoices/7", "/invoices//"} {
		f.send("GET", path, "").expectProblem(t, 404, "not_found")
	}
}

// Many servers ignore case, trailing slashes or matrix parameters. Such a spelling must not lead past a stricter route.
func TestAnotherSpellingAvoidsNoCheck(t *testing.T) {
	f := newFixture(t, func(c *proxy.Config) {
		c.Authenticator = byToken{"ada": user("ada", "customer")}
		c.Table = parse(t, `
limits: {few: {requests: 1, window: 1h}}
backends: {service: {address: "`+startBackend(t, echo)+`"}}
routes:
  - {get: "/{rest...}", backend: service, encoded_slash: true}
  - {get: /reports, backend: service, auth: [admin]}
  - {get: "/admin/{rest...}", backend: service, auth: [admin]}
  - {get: /admin/help, backend: service}
  - {get: /export/, backend: service, limits: [few]}
  - {get: "/users/{id}", backend: service}
  - {get: "/users/{id}/{rest...}", backend: service, auth: [admin]}
  - {get: /users/all, backend: service, auth: [admin]}
  - {get: /health, backend: service, auth: open}`)
	})
	for path, status := range map[string]int{
		"/reports":       403,
		"/reports/":      400,
		"/REPORTS":       400,
		"/reports;x":     400,
		"/;x/reports":    400,
		"/reports%2F":    400,
		"/admin":         400,
		"/Admin/users":   400,
		"/admin%2Fusers": 400,
		"/export":        400,
		"/users/ALL":     400,
		"/reports/7":     200,
		"/administrator": 200,
		"/admin/help":    200,
		"/users/7":       200,
		"/HEALTH":        200,
	} {
		for _, method := range []string{"GET", "HEAD"} {
			assert.Equal(t, status, f.send(method, path, "", "Authorization", "Bearer ada").status, method+" "+path)
		}
	}
}

func TestSecretHeaderReachesOnlyItsBackend(t *testing.T) {
	const key = "key-4f9a1c"
	received := make(chan http.Header, 1)
	address := startBackend(t, func(w http.ResponseWriter, r *http.Request) {
		received <- r.Header
		w.Header().Set("X-Auth-Key", r.Header.Get("X-Auth-Key"))
	})
	table := parse(t, `
backends:
  service: {address: "`+address+`", header_files: {x-auth-key: `+secretFile(t, key+"\n")+`}}
  down: {address: "http://127.0.0.1:1", header_files: {x-auth-key: `+secretFile(t, key)+`}}
  other: {address: "`+address+`"}
routes:
  - {get: /service, backend: service, auth: public, audit: true}
  - {get: /down, backend: down}
  - {get: /other, backend: other}`)
	f := newFixture(t, func(c *proxy.Config) { c.Table = table })

	got := f.send("GET", "/service", "", "X-Auth-Key", "forged", "X_auth_key", "forged", "Connection", "X-Auth-Key")
	require.Equal(t, 200, got.status)
	header := <-received
	assert.Equal(t, []string{key}, header["X-Auth-Key"])
	assert.NotContains(t, fmt.Sprint(header), "forged")
	assert.NotContains(t, got.String(), key)

	require.Equal(t, 200, f.send("GET", "/other", "").status)
	assert.NotContains(t, fmt.Sprint(<-received), key)

	assert.NotContains(t, f.send("GET", "/down", "").String(), key)
	assert.NotContains(t, f.log.waitForLine(t, `"path":"/down"`), key)
	assert.NotContains(t, f.log.waitForLine(t, `"msg":"audit"`), key)
	encoded, err := json.Marshal(table.Backends)
	require.NoError(t, err)
	assert.NotContains(t, fmt.Sprintf("%s %+v %#v", encoded, table, table), key)
}

func TestTokenIsForwardedOnlyIfTheRouteSaysSo(t *testing.T) {
	f := newFixture(t, func(c *proxy.Config) {
		c.Authenticator = byToken{"ada": user("ada")}
		c.Table = parse(t, `
backends: {service: {address: "`+startBackend(t, echo)+`"}}
routes:
  - {get: /with, backend: service, forward_token: true}
  - {get: /without, backend: service}
  - {get: /own-login, backend: service, auth: open, forward_token: true}`)
	})
	with := f.send("GET", "/with", "", "Authorization", "Bearer ada", "Cookie", "__Host-cqrsflow-session=1").echo(t)
	assert.Equal(t, "Bearer ada", with.Header.Get("Authorization"))
	assert.Empty(t, with.Header.Get("Cookie"))

	without := f.send("GET", "/without", "", "Authorization", "Bearer ada").echo(t)
	assert.Empty(t, without.Header.Get("Authorization"))

	unchecked := f.send("GET", "/own-login", "", "Authorization", "Basic YTpi").echo(t)
	assert.Equal(t, "Basic YTpi", unchecked.Header.Get("Authorization"))

	f.send("GET", "/with", "", "Authorization", "Bearer forged").expectProblem(t, 401, "unauthenticated")
}

func TestMistakesAboutAService(t *testing.T) {
	file := secretFile(t, "s3cret")
	twoLines := secretFile(t, "s3cret\r\nX-Admin: true")
	for _, c := range []struct{ backend, route, want string }{
		{"strip_prefix: billing", "get: /x", "must be a path such as /billing"},
		{`strip_prefix: "/{tenant}"`, "get: /x", "must be a path such as /billing"},
		{"strip_prefix: /a/..", "get: /x", "must be a path such as /billing"},
		{"strip_prefix: /bill", "get: /billing", "the route /billing must begin with /bill"},
		{"header_files: {X-Key: s3cret}", "get: /x", "the header X-Key needs the path of a file"},
		{"header_files: {X-Key: " + twoLines + "}", "get: /x", "must contain one line"},
		{"header_files: {X-Key: " + secretFile(t, "\n") + "}", "get: /x", "must contain one line"},
		{`header_files: {"X-Key: s3cret": x}`, "get: /x", "must be the name of a header"},
		{"header_files: {host: " + file + "}", "get: /x", "cannot set the header Host"},
		{"header_files: {Upgrade: " + file + "}", "get: /x", "cannot set the header Upgrade"},
		{"header_files: {Cqrs-Tenant: " + file + "}", "get: /x", "cannot set the header Cqrs-Tenant"},
		{"header_files: {authorization: " + file + "}", "get: /x, forward_token: true", "also sets Authorization"},
		{"", "post: /x, websocket: true", "needs the method GET"},
		{"", "get: /x, websocket: true, auth: public", "needs the origin check"},
	} {
		text := "backends: {a: {address: http://a, " + c.backend + "}}\nroutes: [{backend: a, " + c.route + "}]"
		table, err := proxy.ParseTable("routes.yaml", []byte(text))
		if err == nil {
			_, err = proxy.New(proxy.Config{Table: table, Unguarded: true})
		}

		require.ErrorIs(t, err, event.ErrConfig, text)
		assert.ErrorContains(t, err, c.want)
		assert.ErrorContains(t, err, "routes.yaml:")
		assert.NotContains(t, err.Error(), "s3cret")
	}

	for _, address := range []string{"http://a/b/../c", "http://a/b%2Fc", "http://a//b", "http://a/b?c"} {
		_, err := proxy.ParseTable("routes.yaml", []byte(`backends: {a: {address: "`+address+`"}}`))
		assert.ErrorContains(t, err, "must be a base URL", address)
	}
}

// The routes file in the guide works as the guide says.
func TestServiceOfTheGuide(t *testing.T) {
	guide := docpage.Read(t, "../../../docs/guides/gateway.md#put-an-existing-service-behind-the-gateway")
	block := regexp.MustCompile("(?s)```yaml\n(.*?)```").FindStringSubmatch(guide)
	require.NotNil(t, block, "the guide has no routes file")

	sockets := echoSockets(t)
	address := startBackend(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/updates" {
			sockets.ServeHTTP(w, r)
			return
		}

		echo(w, r)
	})
	local := strings.NewReplacer("http://billing:8000", address, "/etc/billing/api-key", secretFile(t, "k-1"))
	f := newFixture(t, func(c *proxy.Config) {
		c.Authenticator = byToken{"ada": user("ada"), "root": user("root", "admin")}
		c.Table = parse(t, local.Replace(block[1]))
	})

	got := f.send("GET", "/billing/invoices/?year=2026", "", "Authorization", "Bearer ada").echo(t)
	assert.Equal(t, "/invoices/?year=2026", got.Target)
	assert.Equal(t, "k-1", got.Header.Get("X-Api-Key"))
	assert.Equal(t, "Bearer ada", got.Header.Get("Authorization"))
	f.send("GET", "/billing/invoices/", "").expectProblem(t, 401, "unauthenticated")
	for _, path := range []string{"/admin/", "/admin"} { // Frameworks redirect from one to the other.
		f.send("GET", "/billing"+path, "", "Authorization", "Bearer ada").expectProblem(t, 403, "permission_denied")
		assert.Equal(t, path, f.send("GET", "/billing"+path, "", "Authorization", "Bearer root").echo(t).Target)
	}

	expectEcho(t, f.openSocket("/billing/updates", "cqrsflow.bearer", "ada"))
}

func TestManyRoutesNeedLittleMemory(t *testing.T) {
	table := proxy.Table{Backends: []proxy.Backend{{Name: "service", URL: startBackend(t, echo)}}}
	for i := range 3000 {
		table.Routes = append(table.Routes,
			proxy.Route{Methods: []string{"GET"}, Path: fmt.Sprintf("/things%d/{id}", i), Backend: "service"})
	}

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	gateway, err := proxy.New(proxy.Config{Table: table, Unguarded: true})
	runtime.ReadMemStats(&after)

	require.NoError(t, err)
	gateway.Close()
	assert.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(100<<20), "allocated bytes")
}
