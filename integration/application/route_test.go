//go:build integration || full

package application_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"github.com/tidwall/gjson"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/auth/accounts"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/extras/console"
	"github.com/cqrsflow/cqrsflow/extras/embedded"
	"github.com/cqrsflow/cqrsflow/gateway"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
	"github.com/cqrsflow/cqrsflow/producer"
	"github.com/cqrsflow/cqrsflow/query"
)

func noContent(w http.ResponseWriter, _ *http.Request, _ *cqrsflow.App) error {
	w.WriteHeader(http.StatusNoContent)
	return nil
}

type invalidTag struct {
	Count int `json:"count" minimum:"few"`
}

type upload struct {
	Name  string   `json:"name"`
	Parts []upload `json:"parts,omitempty"`
}

// checkRouteTypes checks the documentation of the routes of routeParts that declare types.
func checkRouteTypes(t *testing.T, handler http.Handler) {
	get := func(path string) string {
		response := httptest.NewRecorder()
		handler.ServeHTTP(response, httptest.NewRequest(http.MethodGet, "http://localhost"+path, nil))
		return response.Body.String()
	}
	document := get("/openapi.json")
	const schema = ".content.application/json.schema"
	for path, want := range map[string]string{
		"paths./uploads.post.requestBody" + schema + ".$ref":         "Upload",
		"paths./uploads.post.responses.201" + schema + ".items.$ref": "Upload",
		"paths./uploads.post.responses.202" + schema + ".$ref":       `Body\d*`,
		"paths./uploads.put.requestBody" + schema + ".$ref":          "/order.v1.AnnotateOrder",
		"paths./uploads.put.responses.200" + schema + ".$ref":        "/order.v1.AnnotateOrder.out",
		"components.schemas.*Upload.properties.name.type":            "string",
		"paths./sql.get.responses.2XX.description":                   "The application defines the response.",
	} {
		assert.Regexp(t, want+"$", gjson.Get(document, path).String(), path)
	}

	assert.False(t, gjson.Get(document, "paths./uploads.post.responses.2XX").Exists(), "the response without a type")
	assert.Contains(t, get("/docs"), "-X PUT --json")
}

func TestInvalidRoutesAndWorkers(t *testing.T) {
	route := func(pattern string, options ...cqrsflow.RouteOption) cqrsflow.Part {
		return cqrsflow.Route(pattern, noContent, options...)
	}
	idle := func(context.Context, *cqrsflow.App) error { return nil }
	for name, tc := range map[string]struct {
		part cqrsflow.Part
		want string
	}{
		"no method":         {route("/hook"), `the pattern "/hook" of a route must be a method`},
		"lowercase method":  {route("post /hook"), "must be a method"},
		"OPTIONS":           {route("OPTIONS /hook"), "must be a method"},
		"no slash":          {route("POST hook"), "must be a method"},
		"root":              {route("GET /"), "must not end with a slash"},
		"trailing slash":    {route("POST /hook/"), "must not end with a slash"},
		"dot segment":       {route("POST /hook/../v1"), `the segment ".."`},
		"encoded":           {route("POST /a%2Fb"), `the segment "a%2Fb"`},
		"rest of the path":  {route("GET /files/{path...}"), "a variable for one segment"},
		"leading variable":  {route("GET /{page}"), "needs a fixed word"},
		"variable after v1": {route("POST /v1/{type}/x/pay"), "needs a fixed word"},
		"repeated variable": {route("GET /a/{x}/{x}"), "twice"},
		"command":           {route("POST /v1/orders/{id}/pay"), "cqrsflow uses /v1/orders"},
		"batch":             {route("POST /v1/commands"), "cqrsflow uses /v1/commands"},
		"documentation":     {route("GET /docs"), "cqrsflow uses /docs"},
		"console":           {route("POST /console/hook"), "cqrsflow uses /console"},
		"login":             {route("POST /v1/auth/hook"), "cqrsflow uses /v1/auth"},
		"public keys":       {route("GET /.well-known/{file}"), "cqrsflow uses /.well-known/jwks.json"},
		"another route":     {route("POST /hooks/stripe"), "POST /hooks/{provider} could match"},
		"composite":         {route("GET /v1/overviews/all"), "GET /v1/overviews/{id} could match"},
		"no handler":        {cqrsflow.Route("GET /a", nil), "has no handler"},
		"timeout unit":      {route("GET /a", cqrsflow.RouteTimeout(10)), "at least 1ms"},
		"timeout":           {route("GET /a", cqrsflow.RouteTimeout(time.Hour)), "at most 1m"},
		"body limit":        {route("GET /a", cqrsflow.RouteMaxBody(0)), "body limit"},
		"body of a GET":     {route("GET /a", cqrsflow.Accepts[string]()), "a GET request has no body"},
		"status":            {route("GET /a", cqrsflow.Returns[string](404)), "from 200 to 299"},
		"status twice":      {route("GET /a", cqrsflow.Returns[string](200), cqrsflow.Returns[int](200)), "twice"},
		"type":              {route("POST /a", cqrsflow.Accepts[chan int]()), "OpenAPI cannot describe"},
		"struct tag":        {route("GET /a", cqrsflow.Returns[invalidTag](200)), "OpenAPI cannot describe"},
		"As without Public": {route("GET /a", cqrsflow.AsService("payments")), "every user could act as"},
		"As the erasure": {
			route("GET /a", cqrsflow.Public(), cqrsflow.AsService("personal-data")),
			"a service of cqrsflow",
		},
		"As the application": {route("GET /a", cqrsflow.Public(), cqrsflow.AsService("app")), "a service of cqrsflow"},
		"As with a prefix": {
			route("GET /a", cqrsflow.Public(), cqrsflow.AsService("service:x")),
			"name of a service",
		},
		"worker without code": {cqrsflow.Worker("rates", nil), "has no function"},
		"worker's name":       {cqrsflow.Worker("My worker", idle), `the name "My worker"`},
		"worker twice":        {cqrsflow.Worker("tariffs", idle), "two workers"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := cqrsflow.New(cqrsflow.Config{},
				cqrsflow.Aggregate(order.Aggregate, cqrsflow.List()), console.Part(), accounts.Part(),
				cqrsflow.Compose(cqrsflow.Composite{
					Path:  "/v1/overviews/{id}",
					Parts: []cqrsflow.CompositePart{{Name: "order", Get: "/v1/orders/{id}"}},
				}),
				route("POST /hooks/{provider}"), route("GET /hooks/status"), route("GET /.well-known/security.txt"),
				cqrsflow.Worker("tariffs", idle), tc.part)
			if !errors.Is(err, event.ErrConfig) || !strings.Contains(err.Error(), tc.want) {
				t.Errorf("got %v, want ErrConfig with %q", err, tc.want)
			}
		})
	}
}

// echo responds with everything that the handler knows about the request.
func echo(w http.ResponseWriter, r *http.Request, _ *cqrsflow.App) error {
	body, err := io.ReadAll(r.Body)
	fmt.Fprintf(w, "as %s, name %q, query %q, body %q, header %v",
		principal.FromContext(r.Context()), r.PathValue("name"), r.URL.RawQuery, body, r.Header)
	return err
}

// annotate sends a command to the order in the path.
func annotate(w http.ResponseWriter, r *http.Request, app *cqrsflow.App) error {
	orders, err := cqrsflow.Client(app, order.Aggregate)
	if err != nil {
		return err
	}

	var options []producer.CommandOption
	if r.URL.Query().Has("key") {
		options = append(options, producer.WithIdempotencyKey(r.URL.Query().Get("key")))
	}

	if r.URL.Query().Has("stale") {
		options = append(options, producer.IfVersion(99))
	}

	note := &orderv1.AnnotateOrder{Text: "called"}
	done, err := orders.Do(r.Context(), event.StreamID(r.PathValue("id")), note, options...)
	fmt.Fprintf(w, "by %s, replayed %t, for %s, in %s",
		done.Principal, done.Replayed, done.CorrelationID, wire.OutcomeOf(done.Outcome).TraceParent)
	return err
}

// readOrder reads the order in the path.
func readOrder(w http.ResponseWriter, r *http.Request, app *cqrsflow.App) error {
	row, err := cqrsflow.Read(app, order.Aggregate).State(r.Context(), event.StreamID(r.PathValue("id")))
	fmt.Fprint(w, row.State.GetCustomer())
	return err
}

// fail begins a response, and then fails in the way that the path names.
func fail(w http.ResponseWriter, r *http.Request, _ *cqrsflow.App) error {
	w.Header().Set("X-Secret", "secret")
	fmt.Fprint(w, "secret")
	if r.PathValue("how") == "panic" {
		panic("secret panic")
	}

	return fmt.Errorf("secret: %w", map[string]error{
		"error":       io.ErrUnexpectedEOF,
		"problem":     cqrsflow.Problem(http.StatusTeapot, "no_coffee", "Try tea."),
		"bad-status":  cqrsflow.Problem(http.StatusOK, "fine", ""),
		"rejection":   event.Reject("sold_out", "nothing is left"),
		"invalid":     &event.Rejection{Code: wire.CodeInvalid},
		"unavailable": event.ErrUnavailable,
		"unknown":     event.ErrOutcomeUnknown,
		"behind":      query.ErrBehind,
	}[r.PathValue("how")])
}

// routeParts returns an application with routes. Its route /hang ignores its context until release is closed.
func routeParts(release <-chan struct{}) []cqrsflow.Part {
	hang := func(w http.ResponseWriter, _ *http.Request, _ *cqrsflow.App) error {
		<-release
		_, err := io.WriteString(w, "too late")
		return err
	}
	sql := func(w http.ResponseWriter, r *http.Request, app *cqrsflow.App) error {
		pool, err := app.Pool(r.Context())
		if err != nil {
			return err
		}

		var customer string
		err = pool.QueryRow(r.Context(), "SELECT owner FROM cqrsflow_views.orders WHERE id = 'o-1'").Scan(&customer)
		fmt.Fprint(w, customer)
		return err
	}
	public := cqrsflow.Public()
	return []cqrsflow.Part{
		cqrsflow.Aggregate(order.Aggregate, cqrsflow.List()),
		cqrsflow.Policies(order.Policies),
		cqrsflow.Policies(`@id("payments")
			permit (principal == Service::"payments", action == Action::"order.v1.AnnotateOrder", resource);`),
		cqrsflow.Route("POST /hooks/{name}", echo, public, cqrsflow.RouteMaxBody(100),
			cqrsflow.RouteSummary("A webhook.")),
		cqrsflow.Route("GET /hooks/{name}", echo),
		cqrsflow.Route("POST /uploads", noContent, cqrsflow.RouteMaxBody(3<<20), cqrsflow.Accepts[upload](),
			cqrsflow.Returns[[]upload](http.StatusCreated), cqrsflow.Returns[struct{ Job int }](http.StatusAccepted)),
		cqrsflow.Route("PUT /uploads", noContent,
			cqrsflow.Accepts[*orderv1.AnnotateOrder](), cqrsflow.Returns[orderv1.AnnotateOrder](http.StatusOK)),
		cqrsflow.Route("POST /v1/notes/{id}/add", annotate),
		cqrsflow.Route("POST /anonymous/{id}", annotate, public),
		cqrsflow.Route("POST /payments/{id}", annotate, public, cqrsflow.AsService("payments")),
		cqrsflow.Route("POST /forgotten/{id}", annotate, public, cqrsflow.AsService("forgotten")),
		cqrsflow.Route("GET /read/{id}", readOrder),
		cqrsflow.Route("GET /fail/{how}", fail, public),
		cqrsflow.Route("GET /hang", hang, public, cqrsflow.RouteTimeout(10*time.Millisecond)),
		cqrsflow.Route("GET /sql", sql),
	}
}

// routeCase is a request such as "POST /path body", and the expected response.
type routeCase struct {
	request, user string
	headers       []string
	status        int
	// want are texts that the response must contain, or must not contain if they begin with "!".
	want []string
}

func (c routeCase) check(t *testing.T, handler http.Handler) {
	t.Helper()
	method, rest, _ := strings.Cut(c.request, " ")
	path, body, _ := strings.Cut(rest, " ")
	r := httptest.NewRequestWithContext(t.Context(), method, path, strings.NewReader(body))
	if c.user != "" {
		r.SetBasicAuth(c.user, "")
	}

	for _, header := range c.headers {
		name, value, _ := strings.Cut(header, ": ")
		r.Header.Set(name, value)
	}

	w := httptest.NewRecorder()
	handler.ServeHTTP(w, r)
	got := fmt.Sprint(w.Header(), w.Body)
	if w.Code != c.status {
		t.Fatalf("got %d %s, want %d", w.Code, got, c.status)
	}

	for _, want := range c.want {
		if text, absent := strings.CutPrefix(want, "!"); strings.Contains(got, text) == absent {
			t.Errorf("got %s, want %q", got, want)
		}
	}
}

var routeCases = map[string]routeCase{
	"a webhook gets its request unchanged": {
		request: "POST /hooks/a%20b?x=1;y&x=2 a=%zz&b= \x00\r\n",
		headers: []string{
			"Authorization: Bearer theirs", "Content-Type: application/x-www-form-urlencoded", "X-Auth-Signature: s1",
			"Webhook_signature: s2", "Origin: https://provider.example", "Sec-Fetch-Site: cross-site",
			"Cqrs-Tenant: acme", "Accept: text/event-stream",
		},
		status: 200,
		want: []string{
			`as anonymous, name "a b", query "x=1;y&x=2", body "a=%zz&b= \x00\r\n"`, "Bearer theirs", "[s1]", "[s2]",
			"provider.example", "no-store",
		},
	},
	"public ignores a login": {request: "POST /hooks/a", user: "ada", status: 200, want: []string{"as anonymous"}},
	"the caller":             {request: "GET /hooks/a", user: "ada", status: 200, want: []string{"as user:ada"}},
	"a route needs a login":  {request: "GET /hooks/a", status: 401},
	"anonymous login":        {request: "GET /hooks/a", user: "nobody", status: 401},
	"HEAD needs a login":     {request: "HEAD /hooks/a", status: 401},
	"OPTIONS":                {request: "OPTIONS /hooks/a", status: 405},
	"trailing slash":         {request: "POST /hooks/a/", status: 404},
	"empty variable":         {request: "POST /hooks/", status: 404},
	"other sites cannot use a login": {
		request: "POST /v1/notes/o-1/add", user: "ada", headers: []string{"Sec-Fetch-Site: cross-site"}, status: 403,
		want: []string{"cross_origin"},
	},
	"body too large":     {request: "POST /hooks/a " + strings.Repeat("x", 101), status: 413},
	"raised body limit":  {request: "POST /uploads " + strings.Repeat("x", 2<<20), user: "ada", status: 204},
	"command of a user":  {request: "POST /v1/notes/o-1/add", user: "ada", status: 200, want: []string{"by user:ada"}},
	"command is denied":  {request: "POST /v1/notes/o-1/add", user: "eve", status: 403},
	"version conflict":   {request: "POST /v1/notes/o-1/add?stale", user: "ada", status: 412},
	"read of a user":     {request: "GET /read/o-1", user: "ada", status: 200, want: []string{"ada"}},
	"read is denied":     {request: "GET /read/o-1", user: "eve", status: 404},
	"anonymous command":  {request: "POST /anonymous/o-1", user: "ada", status: 403},
	"invalid stream ID":  {request: "POST /payments/a%20b", status: 400},
	"empty key":          {request: "POST /payments/o-1?key=", status: 400},
	"missing policy":     {request: "POST /forgotten/o-1", status: 500, want: []string{"lacks a permission"}},
	"SQL":                {request: "GET /sql", user: "ada", status: 200, want: []string{"ada"}},
	"panic":              {request: "GET /fail/panic", status: 500, want: []string{"problem+json", "!secret"}},
	"error":              {request: "GET /fail/error", status: 500, want: []string{"traceId", "!secret"}},
	"custom problem":     {request: "GET /fail/problem", status: 418, want: []string{"no_coffee", "!secret"}},
	"problem with a 200": {request: "GET /fail/bad-status", status: 500},
	"rejection":          {request: "GET /fail/rejection", status: 409, want: []string{"sold_out", "!secret"}},
	"invalid command":    {request: "GET /fail/invalid", status: 422},
	"unavailable":        {request: "GET /fail/unavailable", status: 503, want: []string{"!nothing was changed"}},
	"unknown outcome":    {request: "GET /fail/unknown", status: 504, want: []string{"outcome_unknown"}},
	"projection behind":  {request: "GET /fail/behind", status: 503},
	"hanging handler":    {request: "GET /hang", status: 504, want: []string{"within 10ms"}},
	"command of a service": {
		request: "POST /payments/o-1", status: 200,
		headers: []string{"X-Request-Id: r-1", "Traceparent: 00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"},
		want:    []string{"by service:payments", "for r-1", "in 00-4bf92f3577b34da6a3ce929d0e0e4736"},
	},
	"OpenAPI": {
		request: "GET /openapi.json", status: 200,
		want: []string{`"/hooks/{name}"`, `"route_post_hooks_name"`, "A webhook"},
	},
}

// runUntilCleanup runs an App with exactly this configuration, and waits until it is ready.
func runUntilCleanup(t *testing.T, cfg cqrsflow.Config, parts ...cqrsflow.Part) *cqrsflow.App {
	t.Helper()
	cfg.DataDir = t.TempDir()
	cfg.OpsAddr = free
	cfg.Partitions = 2
	app, err := cqrsflow.New(cfg, parts...)
	if err != nil {
		t.Fatal(err)
	}

	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- app.Run(ctx) }()
	t.Cleanup(func() {
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	if err := app.Ready(t.Context()); err != nil {
		t.Fatal(err)
	}

	return app.Privileged()
}

// metricText returns the series of a metric as text.
func metricText(t *testing.T, registry *prometheus.Registry, name string) string {
	t.Helper()
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}

	for _, family := range families {
		if family.GetName() == name {
			return family.String()
		}
	}

	return ""
}

func TestRoutes(t *testing.T) {
	t.Parallel()
	testmode.RequireServers(t)

	release := make(chan struct{})
	defer close(release)
	logged := &logtest.Lines{}
	registry := prometheus.NewRegistry()
	cfg := cqrsflow.Config{
		PrincipalKeys: "test:bmV3bmV3bmV3bmV3bmV3bmV3bmV3bmV3bmV3bmV3bmU=",
		Logger:        slog.New(slog.NewTextHandler(logged, &slog.HandlerOptions{Level: slog.LevelError})),
		Metrics:       registry,
		Authenticate: func(r *http.Request) (principal.Principal, error) {
			if name, _, _ := r.BasicAuth(); name == "nobody" {
				return principal.Principal{}, nil
			}

			return login(r)
		},
	}
	servers := embedded.Config{Kafka: free}.Part()
	backend := runUntilCleanup(t, cfg, append(routeParts(release), servers)...)
	server := httptest.NewServer(backend)
	defer server.Close()

	cfg.Metrics = nil
	withGateway := runUntilCleanup(t, cfg, append(routeParts(release), servers, gateway.Part())...)
	cfg.ProcessRoles = []string{"gateway"}
	remoteGateway := runUntilCleanup(t, cfg, append(routeParts(release), gateway.Config{API: server.URL}.Part())...)
	for _, app := range []*cqrsflow.App{backend, withGateway} {
		placed := query.After(place(t, app, "o-1", "ada"))
		orders := cqrsflow.Read(app, order.Aggregate)
		_, stateErr := orders.State(t.Context(), "o-1", placed)
		_, listErr := orders.Count(t.Context(), placed)
		if err := errors.Join(stateErr, listErr); err != nil {
			t.Fatal(err)
		}
	}

	t.Run("declared types", func(t *testing.T) { checkRouteTypes(t, backend) })

	for setup, app := range map[string]*cqrsflow.App{
		"no gateway": backend, "gateway in the process": withGateway, "gateway in another process": remoteGateway,
	} {
		for name, tc := range routeCases {
			t.Run(setup+"/"+name, func(t *testing.T) { tc.check(t, app) })
		}

		t.Run(setup+"/a public route opens no other path", func(t *testing.T) {
			for _, path := range []string{
				"/hooks/..", "/hooks/%2e%2e", "/hooks/a%2Fb", "/hooks/a%5Cb", "/hooks/a%00", "//hooks/a", "/hooks%2Fa",
				"/hooks/../v1/orders/o-1/pay", "/hooks/..%2Fv1%2Forders%2Fo-1%2Fpay",
			} {
				w := httptest.NewRecorder()
				app.ServeHTTP(w, httptest.NewRequest(http.MethodPost, path, nil))
				if w.Code != http.StatusBadRequest && w.Code != http.StatusNotFound {
					t.Errorf("%s: got %d %s, want 400 or 404", path, w.Code, w.Body)
				}
			}
		})

		t.Run(setup+"/a webhook is delivered twice", func(t *testing.T) {
			request := "POST /payments/o-1?key=" + strings.Repeat(strings.ReplaceAll(setup, " ", "-"), 10)
			routeCase{request: request, status: 200, want: []string{"replayed false"}}.check(t, app)
			routeCase{request: request, status: 200, want: []string{"replayed true"}}.check(t, app)
		})
	}

	t.Run("the gateway limits public routes, and removes its own headers", func(t *testing.T) {
		routeCase{
			request: "POST /hooks/a", headers: []string{"Cqrs_tenant: forged", "X_forwarded_for: forged"}, status: 200,
			want: []string{"Ratelimit-Policy", "!forged"},
		}.check(t, remoteGateway)
	})

	t.Run("a hanging handler stops only its own route", func(t *testing.T) {
		poll.Until(t, "the route rejects requests", func() bool {
			var requests sync.WaitGroup
			for range 300 {
				requests.Go(func() { ask(backend, "/hang", "") })
			}

			requests.Wait()
			status, _ := ask(backend, "/hang", "")
			return status == http.StatusTooManyRequests
		})
		routeCases["read of a user"].check(t, backend)
	})

	t.Run("the log explains server errors", func(t *testing.T) {
		for _, want := range []string{
			`acts as service:forgotten, which needs a policy`, "order.v1.AnnotateOrder", "secret panic", "route_test.go",
		} {
			if !strings.Contains(logged.String(), want) {
				t.Errorf("got the log %s, want %q in it", logged, want)
			}
		}
	})

	t.Run("metrics", func(t *testing.T) {
		if got := metricText(t, registry, "cqrsflow_route_request_seconds"); !strings.Contains(got, "GET /fail/{how}") {
			t.Errorf("got %s, want a series for each pattern", got)
		}
	})
}
