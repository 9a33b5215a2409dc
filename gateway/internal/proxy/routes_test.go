package proxy_test

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/auth/accounts"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/shop"
	"github.com/cqrsflow/cqrsflow/extras/console"
	"github.com/cqrsflow/cqrsflow/extras/personaldata"
	"github.com/cqrsflow/cqrsflow/gateway/internal/limit"
	"github.com/cqrsflow/cqrsflow/gateway/internal/proxy"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/part"
	"github.com/cqrsflow/cqrsflow/variants/experiments"
)

func parse(t *testing.T, text string) proxy.Table {
	t.Helper()
	table, err := proxy.ParseTable("routes.yaml", []byte(text))
	if err != nil {
		t.Fatal(err)
	}

	return table
}

// ParseTable reads limits, backends and routes from YAML.
func TestFile(t *testing.T) {
	keys := filepath.Join(t.TempDir(), "keys")
	if err := os.WriteFile(keys, []byte("k:"+strings.Repeat("a", 43)+"="), 0o600); err != nil {
		t.Fatal(err)
	}

	table := parse(t, `
limits: {slow: {requests: 3, window: 1m, by: address}}
backends:
  billing:
    address: https://billing.example
    keys_file: `+keys+`
    max_in_flight: 7
routes:
  - {get: "/v1/invoices/{id}", backend: billing, auth: [clerk, admin], timeout: 3s, waits: true, max_body: 64KiB, limits: [slow], audit: true, command: false, encoded_slash: true, pages: true}
  - {methods: [PUT, DELETE], path: /x, backend: billing, auth: token}
`)
	rt, b := table.Routes[0], table.Backends[0]
	if !slices.Equal(rt.Methods, []string{"GET"}) || rt.Path != "/v1/invoices/{id}" || rt.Backend != "billing" ||
		rt.Open || !slices.Equal(rt.Roles, []string{"clerk", "admin"}) ||
		rt.Timeout != 3*time.Second || !rt.Waits || rt.MaxBody != 64<<10 || !rt.Audit || !rt.EncodedSlash ||
		!rt.Pages || rt.Command ||
		rt.Limits[0] != (proxy.RouteLimit{
			Limit: limit.Limit{Name: "slow", Requests: 3, Window: time.Minute},
			By:    proxy.ByAddress,
		}) {
		t.Errorf("the route is %+v", rt)
	}

	if b.Name != "billing" || b.URL != "https://billing.example" || b.Keys == nil || b.Trusted || b.MaxInFlight != 7 {
		t.Errorf("the backend is %+v", b)
	}

	if m := table.Routes[1].Methods; !slices.Equal(m, []string{"PUT", "DELETE"}) {
		t.Errorf("the methods are %v", m)
	}
}

// All mistakes in a file are reported, with their lines.
func TestFileMistakes(t *testing.T) {
	_, err := proxy.ParseTable("routes.yaml", []byte(`limits: {Bad Name: {requests: 0, window: 1m}}
backends:
  a: {address: "ftp://u:p@x", max_in_flight: many, keys_file: none}
  b: {}
routes:
  - {get: /a, backend: a, timeout: soon}
  - {get: /b, backend: a, max_body: 3 apples}
  - {get: /c, backend: a, limits: [none]}
  - {get: /d, backend: a, auth: nobody}
  - {get: /e, beckend: a}
  - {get: /f, auth: open}
  - {get: /g}
  - {get: /h, backend: a, retries: 1}
  - {methods: [BREW], path: /i, backend: a}
  - {get: /j, backend: a, get: /k}
  - just text
  - {get: /l, post: /m, backend: a}
  - {methods: [PUT], path: /n, delete: /o, backend: a}
  - {get: /p, post: /p, backend: a}
`))
	if !errors.Is(err, event.ErrConfig) {
		t.Fatalf("the error is %v", err)
	}

	for _, want := range []string{
		`routes.yaml:1: requests is "0"; it must be a whole number from 1 to 1000000`,
		`routes.yaml:1: the name of the limit "Bad Name" must have`,
		`routes.yaml:3: address is "ftp://***@x"; it must be a base URL`,
		`routes.yaml:3: keys_file is "none"; it must be a file of keys`,
		`routes.yaml:3: max_in_flight is "many"`,
		`routes.yaml:4: the backend b needs an address`,
		`routes.yaml:6: timeout is "soon"; it must be a duration`,
		`routes.yaml:7: max_body is "3 apples"; it must be a size`,
		`routes.yaml:8: there is no limit "none"`,
		`routes.yaml:9: auth must be open, optional, public, token, or a list of roles`,
		`routes.yaml:10: a route has no key "beckend"; the keys are audit, auth, backend,`,
		`routes.yaml:11: the route /f needs a backend`,
		`routes.yaml:12: the route /g needs a backend`,
		`routes.yaml:13: a route has no key "retries"`,
		`routes.yaml:14: a method is "BREW"`,
		`routes.yaml:15: the key "get" appears twice`,
		`routes.yaml:16: a route must be a map`,
		`routes.yaml:17: a route has one path, and this one has /l and /m; make it two routes`,
		`routes.yaml:18: a route has one path, and this one has /n and /o`,
	} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("it does not contain %s", want)
		}
	}

	if strings.Contains(err.Error(), "routes.yaml:19") {
		t.Error("two methods with one path are reported as a mistake")
	}
	if t.Failed() {
		t.Log(err)
	}
	if strings.Contains(err.Error(), "u:p@") {
		t.Errorf("it shows a password: %v", err)
	}

	if _, err := proxy.ParseTable("x.yaml", []byte("routes: [\n")); err == nil ||
		!strings.Contains(err.Error(), "x.yaml: line") {
		t.Errorf("invalid YAML: %v", err)
	}

	if _, err := proxy.ReadTable(filepath.Join(t.TempDir(), "none")); !errors.Is(err, event.ErrConfig) ||
		!errors.Is(err, os.ErrNotExist) {
		t.Errorf("a file that is not there: %v", err)
	}
}

// Contradictions are found when the gateway is created, and reported with their lines, too.
func TestTableMistakes(t *testing.T) {
	const head = "backends: {a: {address: http://127.0.0.1:1}}\nroutes:\n"
	for text, want := range map[string]string{
		"  - {get: /x, backend: b}":                                        `routes.yaml:3: the route /x has the backend "b", which is not configured`,
		"  - {get: x, backend: a}":                                         `routes.yaml:3: the path "x" must begin with a slash`,
		"  - {get: /a//b, backend: a}":                                     `routes.yaml:3: the path "/a//b" has an empty segment`,
		"  - {get: /a/../b, backend: a}":                                   `routes.yaml:3: the segment ".." of the path`,
		"  - {get: \"/{a...}/b\", backend: a}":                             `routes.yaml:3: {a...} of the path "/{a...}/b" must be its last segment`,
		"  - {get: \"/{a\", backend: a}":                                   `routes.yaml:3: the segment "{a" of the path`,
		"  - {get: \"/{a}\", backend: a}\n  - {get: \"/{b}\", backend: a}": `routes.yaml:4: GET /{b} matches the same requests as /{a} of routes.yaml:3`,
	} {
		_, err := proxy.New(proxy.Config{Table: parse(t, head+text), Unguarded: true})
		if !errors.Is(err, event.ErrConfig) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s\nsays %v\nwant %s", text, err, want)
		}
	}

	for name, c := range map[string]proxy.Config{
		"no authenticator":      {},
		"two ways":              {Unguarded: true, Authenticator: fixedCaller{}},
		"an origin with a path": {Unguarded: true, Origins: []string{"https://shop.example/x"}},
		"a backend of nothing":  {Unguarded: true, Backends: []proxy.Backend{{Name: "a"}}},
	} {
		if _, err := proxy.New(c); !errors.Is(err, event.ErrConfig) {
			t.Errorf("%s: got %v, want ErrConfig", name, err)
		}
	}
}

// operations has every operation of the HTTP API, and what its caller needs: "open", "token" or a role.
const operations = `
GET /openapi.json open
GET /v1/principal token
GET /asyncapi.json token
GET /docs open
GET /.well-known/jwks.json open
POST /v1/auth/register open
POST /v1/auth/confirm open
POST /v1/auth/login open
POST /v1/auth/mfa open
POST /v1/auth/refresh open
POST /v1/auth/password/reset open
POST /v1/auth/password/reset/confirm open
POST /v1/auth/logout token
GET /v1/auth/sessions token
DELETE /v1/auth/sessions token
DELETE /v1/auth/sessions/s-1 token
POST /v1/auth/email/confirm token
GET /v1/me token
DELETE /v1/me token
POST /v1/me/name token
POST /v1/me/language token
POST /v1/me/email token
POST /v1/auth/mfa/totp token
DELETE /v1/auth/mfa/totp token
POST /v1/auth/mfa/totp/activate token
POST /v1/auth/mfa/recovery-codes token
POST /v1/auth/password token
GET /v1/users token
GET /v1/users/u-1 token
POST /v1/users/u-1/roles admin
POST /v1/users/u-1/lock admin
POST /v1/users/u-1/unlock admin
POST /v1/users/u-1/forget admin
POST /v1/orders/o-1/place token
POST /v1/orders/o-1/add-line token
POST /v1/commands token
GET /v1/orders token
GET /v1/orders/o-1 token
GET /v1/orders/o-1/events token
GET /v1/orders/o-1/state token
GET /v1/events token
GET /v1/orders/o-1/commands/c%2F1 token
GET /v1/customers token
GET /v1/customers/c-1 token
GET /v1/customers/c-1/events token
POST /v1/experiments/e-1/define token
POST /v1/experiments/e-1/start token
POST /v1/experiments/e-1/stop token
POST /v1/experiments/e-1/decide token
POST /v1/experiments/e-1/outcomes token
GET /v1/experiments token
GET /v1/experiments/e-1 token
GET /v1/experiments/e-1/results token
GET /v1/experiments/e-1/assignment token`

// Every open route has a limit.
func TestOpenRoutesAreLimited(t *testing.T) {
	for _, rt := range builtIn(t).Routes {
		if rt.Open && len(rt.Limits) == 0 {
			t.Errorf("%s has no limit", rt.Path)
		}
	}
}

// Commands may be as large as the API allows. Batches keep their own limit if it is higher.
func TestBodiesOfCommands(t *testing.T) {
	for most, want := range map[int64]map[string]int64{
		3 << 20: {
			"/v1/orders/o-1/place":       3 << 20,
			"/v1/experiments/e-1/define": 3 << 20,
			"/v1/commands":               16 << 20,
			"/v1/auth/login":             32 << 10,
		},
		20 << 20: {"/v1/commands": 20 << 20},
		1 << 10:  {"/v1/orders/o-1/place": 1 << 10},
	} {
		f := newFixture(t, func(c *proxy.Config) {
			c.Table = proxy.Defaults(allEndpoints(t), nil, most)
			for _, name := range []string{"api", "identity"} {
				c.Backends = append(c.Backends, proxy.Backend{
					Name:    name,
					Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}),
				})
			}
		})
		for path, size := range want {
			if got := f.send("POST", path, strings.Repeat(" ", int(size))); got.status != 200 {
				t.Errorf("%d bytes to %s: %s", size, path, got)
			}

			refused := f.send("POST", path, strings.Repeat(" ", int(size)+1))
			refused.expectProblem(t, 413, "request_too_large")
			if !strings.Contains(refused.String(), fmt.Sprintf("limit of %d bytes", size)) {
				t.Errorf("the response does not name the limit of %d bytes: %s", size, refused)
			}
		}
	}
}

// The built-in routes cover every operation of the API, each with its backend and its requirement.
func TestDefaults(t *testing.T) {
	responses := func(name string) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Via-Backend", name) })
	}
	f := newFixture(t, func(c *proxy.Config) {
		c.Table = builtIn(t)
		for _, name := range []string{"api", "identity"} {
			c.Backends = append(c.Backends, proxy.Backend{Name: name, Handler: responses(name)})
		}

		c.Authenticator = byToken{"some": user("u-1", "customer"), "admin": user("u-2", "admin")}
	})
	for line := range strings.Lines(strings.TrimSpace(operations)) {
		fields := strings.Fields(line)
		method := fields[0]
		path := fields[1]
		needs := fields[2]
		backend := "api"
		switch {
		case strings.HasPrefix(path, "/v1/auth"), strings.HasPrefix(path, "/v1/users"), strings.HasPrefix(path,
			"/v1/me"), strings.HasPrefix(path, "/.well"):
			backend = "identity"
		}

		for token, want := range map[string]int{
			"":      map[bool]int{true: 200, false: 401}[needs == "open"],
			"some":  map[bool]int{true: 403, false: 200}[needs == "admin"],
			"admin": 200,
		} {
			got := f.send(method, path, "", "Authorization", "Bearer "+token)
			if got.status != want || want == 200 && got.header.Get("Via-Backend") != backend {
				t.Errorf("%s %s as %q: %s, want %d of %s", method, path, token, got, want, backend)
			}
		}
	}
}

// Routes to a backend that is not configured are left out.
func TestDefaultsOfOtherBackendsAreLeftOut(t *testing.T) {
	g, err := proxy.New(proxy.Config{
		Table:     builtIn(t),
		Unguarded: true,
		Backends:  []proxy.Backend{{Name: "identity", Handler: http.NotFoundHandler()}},
	})
	if err != nil {
		t.Fatal(err)
	}

	if all := g.Routes(); slices.Contains(all, "GET /v1/events") || !slices.Contains(all, "GET /v1/me") {
		t.Errorf("the routes are %v", all)
	}
}

// A file replaces the routes and backends that it names.
func TestOver(t *testing.T) {
	below := parse(t,
		"backends: {a: {address: http://a}, b: {address: http://b}}\nroutes: [{methods: [GET, POST], path: /x, "+
			"backend: a}, {get: /y, backend: b}]")
	above := parse(t, "backends: {a: {address: http://other}}\nroutes: [{get: /x, backend: a, auth: open}]")
	got := above.Over(below)
	if len(got.Backends) != 2 || got.Backends[0].URL != "http://other" || len(got.Routes) != 3 || !got.Routes[0].Open ||
		!slices.Equal(got.Routes[1].Methods, []string{"POST"}) {
		t.Errorf("together they are %+v", got)
	}

	alone := parse(t, "builtin: false\nroutes: []")
	if got := alone.Over(below); len(got.Routes) != 0 {
		t.Errorf("alone it has %v", got.Routes)
	}
}

// allEndpoints returns the endpoints of the shop with all features.
func allEndpoints(t *testing.T) []api.Endpoint {
	t.Helper()
	features := []part.Part{accounts.Part(), console.Part(), personaldata.Part(), experiments.Part()}
	prog, err := program.New(append(shop.Parts(), features...)...)
	require.NoError(t, err)
	return prog.Endpoints()
}

func builtIn(t *testing.T) proxy.Table {
	t.Helper()
	return proxy.Defaults(allEndpoints(t), nil, proxy.DefaultMaxBody)
}
