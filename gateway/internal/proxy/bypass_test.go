package proxy_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/gateway/internal/proxy"
	"github.com/cqrsflow/cqrsflow/internal/http/compose"
)

// startError returns the error of a gateway with the routes. All backends except "other" are the same service.
func startError(t *testing.T, routes ...string) error {
	t.Helper()
	table := parse(t, `backends:
  a: {address: "http://service"}
  alias: {address: "http://SERVICE:80"}
  staff: {address: "http://service/admin", strip_prefix: /staff}
  other: {address: "http://other"}
routes:
  - `+strings.Join(routes, "\n  - "))
	_, err := proxy.New(proxy.Config{Table: table, Unguarded: true})
	return err
}

func TestPatternsOfOtherRoutersAreRefused(t *testing.T) {
	for _, segment := range []string{
		"*", "**", "*rest", "*.php", ":page", "<int:id>", "[id]", "(.*)", ".+", "users$",
		"{path:path}", "{*rest}", "{proxy+}", "{id?}",
	} {
		err := startError(t, `{get: "/admin/`+segment+`", backend: a}`)
		assert.ErrorIs(t, err, event.ErrConfig, segment)
		assert.ErrorContains(t, err, "write {name} for one segment, or {name...} for all remaining segments", segment)
	}

	for _, segment := range []string{"users:search", "$metadata", "~ada", "@me", "c++", "a.json", "{user-id}"} {
		assert.NoError(t, startError(t, `{get: "/admin/`+segment+`", backend: a}`), segment)
	}
}

func TestBypassOfAStricterRouteIsRefused(t *testing.T) {
	const (
		all   = `{path: "/{rest...}", methods: [GET, POST], backend: a}`
		admin = `{get: "/admin/{rest...}", backend: a, auth: [admin]}`
		post  = `path: "/admin/{rest...}", methods: [POST]`
	)
	for name, c := range map[string]struct {
		routes []string
		want   string
	}{
		"a missing method": {[]string{all, admin}, post},
		"another name":     {[]string{all, `{get: "/admin/{rest...}", backend: alias, auth: [admin]}`}, post},
		"a partial cover":  {[]string{all, admin, `{post: "/admin/{page}", backend: a, auth: [admin]}`}, post},
		"a login": {
			[]string{`{delete: "/users/{id}", backend: a, auth: open}`, `{put: /users/me, backend: a}`},
			`path: "/users/me", methods: [DELETE]`,
		},
		"another prefix": {
			[]string{all, `{path: "/staff/{rest...}", methods: [GET, POST], backend: staff, auth: [admin]}`},
			`path: "/admin/{rest...}", methods: [GET, POST]`,
		},
	} {
		err := startError(t, c.routes...)
		assert.ErrorIs(t, err, event.ErrConfig, name)
		assert.ErrorContains(t, err, "routes.yaml:8: callers can avoid the auth", name)
		assert.ErrorContains(t, err, c.want, name)
	}

	for name, routes := range map[string][]string{
		"an explicit method":    {all, admin, `{post: "/admin/{rest...}", backend: a}`},
		"a role for changes":    {all, `{post: /articles, backend: a, auth: [admin]}`},
		"a pair with one path":  {`{get: /x, backend: a, auth: open}`, `{post: /x, backend: a, auth: [admin]}`},
		"another service":       {all, `{get: "/admin/{rest...}", backend: other, auth: [admin]}`},
		"a less strict route":   {all, `{get: /health, backend: a, auth: open}`},
		"an exception to a ban": {admin, `{post: /admin/login, backend: a, auth: open}`},
	} {
		assert.NoError(t, startError(t, routes...), name)
	}
}

func TestBypassesBetweenTwoRoutes(t *testing.T) {
	// Each case has a strict route for GET, and a general route for POST. missing is the route that the error demands.
	type side struct{ backend, path, auth string }
	const service = `address: "http://service"`
	admin := side{service, "/admin/users", "[admin]"}
	for name, c := range map[string]struct {
		strict, general side
		missing         string
	}{
		"a further role":    {admin, side{service, "/{rest...}", "[admin, clerk]"}, "/admin/users"},
		"the same role":     {admin, side{service, "/{rest...}", "[admin]"}, ""},
		"another case":      {admin, side{service, "/Admin/{rest...}", "token"}, "/Admin/users"},
		"another port":      {admin, side{`address: "http://service:81"`, "/{rest...}", "token"}, ""},
		"an optional login": {side{service, "/me", "token"}, side{service, "/{page}", "optional"}, "/me"},
		"a common variable": {
			side{service, "/{shop}/admin", "[admin]"}, side{service, "/{id}/{page}", "token"}, "/{id}/admin",
		},
		"a prefix of the general route": {
			admin, side{service + ", strip_prefix: /b", "/b/{rest...}", "token"}, "/b/admin/users",
		},
		"a path in the general address": {
			admin, side{`address: "http://service/admin"`, "/{page}", "token"}, "/users",
		},
	} {
		table := parse(t, fmt.Sprintf(`
backends: {strict: {%s}, general: {%s}}
routes: [{get: %q, backend: strict, auth: %s}, {post: %q, backend: general, auth: %s}]`,
			c.strict.backend, c.general.backend, c.strict.path, c.strict.auth, c.general.path, c.general.auth))
		_, err := proxy.New(proxy.Config{Table: table, Unguarded: true})
		if c.missing == "" {
			assert.NoError(t, err, name)
		} else {
			assert.ErrorContains(t, err, fmt.Sprintf("add a route with path: %q, methods: [POST]", c.missing), name)
		}
	}
}

func TestAnotherSpellingAvoidsNoAuditAndNoOriginCheck(t *testing.T) {
	f := newFixture(t, func(c *proxy.Config) {
		c.Table = parse(t, `
backends: {a: {address: "`+startBackend(t, echo)+`"}}
routes:
  - {get: "/open/{page}", backend: a, auth: open}
  - {get: /open/audited, backend: a, auth: open, audit: true}
  - {get: /open/form, backend: a, auth: open, pages: true}
  - {get: "/hooks/{name}", backend: a, auth: public}
  - {get: /hooks/checked, backend: a, auth: open}`)
	})
	for _, path := range []string{"/open/AUDITED", "/open/FORM", "/hooks/CHECKED"} {
		assert.Equal(t, http.StatusBadRequest, f.send("GET", path, "").status, path)
	}
}

func TestSpellingsAreCheckedAcrossTheBackendsOfAService(t *testing.T) {
	address := startBackend(t, echo)
	f := newFixture(t, func(c *proxy.Config) {
		c.Authenticator = byToken{"ada": user("ada", "customer")}
		c.Table = parse(t, `
backends:
  b: {address: "`+address+`", strip_prefix: /b}
  b-admin: {address: "`+address+`/", strip_prefix: /b}
routes:
  - {get: "/b/{rest...}", backend: b}
  - {get: "/b/admin/{rest...}", backend: b-admin, auth: [admin]}`)
	})
	for _, path := range []string{"/b/ADMIN/users", "/b/admin"} {
		got := f.send("GET", path, "", "Authorization", "Bearer ada")
		got.expectProblem(t, http.StatusBadRequest, "malformed_request")
		assert.Contains(t, string(got.body), "needs a route for exactly this path")
	}
}

func TestPartWithoutARouteIsRefused(t *testing.T) {
	withPart := func(path string) error {
		return startError(t, `{get: "/all/{id}", parts: [{name: x, get: "`+path+`"}]}`,
			`{get: /v1/me, backend: a}`, `{post: /v1/orders, backend: a}`)
	}
	for _, path := range []string{"/v1/mee", "/v1/me/", "/v1/orders", "/v2/{id}"} {
		assert.ErrorContains(t, withPart(path), `routes.yaml:7: the part "x" of the route /all/{id} requests `+path)
	}

	for _, path := range []string{"/v1/me?a=b/c", "/v1/%6De", "/v1/{id}"} {
		assert.NoError(t, withPart(path), path)
	}
}

func TestOnlyPartsOfCustomRoutesNeedAConfiguredBackend(t *testing.T) {
	custom := parse(t, `routes: [{get: /all, parts: [{name: me, get: /v1/principal}]}]`)
	_, err := proxy.New(proxy.Config{Table: custom.Over(builtIn(t)), Unguarded: true})
	assert.ErrorContains(t, err, "matches no GET route with a configured backend")

	builtin := proxy.Defaults(allEndpoints(t), []compose.Route{{Path: "/v1/all", Parts: custom.Routes[0].Parts}}, 0)
	_, err = proxy.New(proxy.Config{Table: builtin, Unguarded: true})
	assert.NoError(t, err)
}

func TestSecretHeaderMayNameAFixedUser(t *testing.T) {
	f := newFixture(t, func(c *proxy.Config) {
		c.Table = parse(t, `
backends: {a: {address: "`+startBackend(t, echo)+`", header_files: {Remote-User: `+secretFile(t, "shop")+`}}}
routes: [{get: /x, backend: a, auth: public}]`)
	})
	got := f.send("GET", "/x", "", "Remote-User", "root", "X_Remote_User", "root").echo(t)
	assert.Equal(t, []string{"shop"}, got.Header["Remote-User"])
	assert.Empty(t, got.Header.Get("X_Remote_User"))
}
