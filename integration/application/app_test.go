//go:build integration || full

package application_test

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/auth/accounts"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/examples/shop/customer"
	customerv1 "github.com/cqrsflow/cqrsflow/examples/shop/customer/v1"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/extras/console"
	"github.com/cqrsflow/cqrsflow/extras/embedded"
	"github.com/cqrsflow/cqrsflow/gateway"
	"github.com/cqrsflow/cqrsflow/internal/config/datadir"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
	"github.com/cqrsflow/cqrsflow/query"
	typev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/type/v1"
)

// login is the login of a program: whoever names themselves.
func login(r *http.Request) (principal.Principal, error) {
	if name, _, ok := r.BasicAuth(); ok {
		return principal.Principal{Kind: principal.User, ID: name, Roles: []string{"customer"}}, nil
	}

	return principal.Principal{}, errors.New("who are you?")
}

// run runs an App on servers of its own until the test ends.
func run(t *testing.T, parts ...cqrsflow.Part) *cqrsflow.App {
	t.Helper()
	return runWith(t, cqrsflow.Config{}, parts...)
}

// runWith is run with more in the Config.
func runWith(t *testing.T, c cqrsflow.Config, parts ...cqrsflow.Part) *cqrsflow.App {
	t.Helper()
	c.Authenticate = login
	return runApp(t, c, parts...)
}

// runApp is runWith without the login, so the App authenticates by tokens alone, like a program with cli.Main.
func runApp(t *testing.T, c cqrsflow.Config, parts ...cqrsflow.Part) *cqrsflow.App {
	t.Helper()
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	c.DataDir = cmp.Or(c.DataDir, t.TempDir())
	c.OpsAddr = free
	c.Partitions = 2
	app, err := cqrsflow.New(c, append(parts, embedded.Config{Kafka: free}.Part())...)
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
	return app.Privileged()
}

const free = "127.0.0.1:0"

func ask(h http.Handler, path, as string, headers ...string) (status int, body string) {
	r := httptest.NewRequest(http.MethodGet, path, nil)
	if as != "" {
		r.SetBasicAuth(as, "")
	}

	for _, text := range headers {
		name, value, _ := strings.Cut(text, ": ")
		r.Header.Set(name, value)
	}

	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w.Code, w.Body.String()
}

// Two programs' worth of cqrsflow run in one process, each with its own parts, the login of the program, and no server
// that was installed.
func TestApps(t *testing.T) {
	t.Parallel()
	testmode.RequireServers(t)

	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	orders := run(t, cqrsflow.Aggregate(order.Aggregate, cqrsflow.List("status"), cqrsflow.Search("lines.name")),
		cqrsflow.Policies(order.Policies))
	cutting := customer.Aggregate.With(decider.Apply(func(s *customerv1.CustomerState, e *customerv1.PurchaseRecorded) {
		if e.Order == "cut" {
			s.OrderIds = []string{"ü"[:1]}
		}
	}))
	customers := run(t, cqrsflow.Aggregate(cutting, cqrsflow.List("orders")))
	shop, err := cqrsflow.Client(orders, order.Aggregate)
	if err != nil {
		t.Fatal(err)
	}

	placed, err := shop.Do(ctx, "o-1", &orderv1.PlaceOrder{
		Customer: "ada",
		Lines: []*orderv1.Line{
			{Sku: "x", Name: "Kind of Blue", Quantity: 1, Price: &typev1.Money{Amount: "1.00", Currency: "USD"}},
		},
	})
	if err != nil || placed.State.GetCustomer() != "ada" {
		t.Fatalf("%+v, %v", placed, err)
	}

	if status, body := ask(orders, "/v1/orders?q=blue&facets=status", "ada",
		"Cqrs-After: "+placed.Position.String()); status != http.StatusOK || !strings.Contains(body, `"id":"o-1"`) {
		t.Errorf("the search answers %d %s", status, body)
	}

	if status, body := ask(orders, "/v1/orders", ""); status != http.StatusUnauthorized ||
		strings.Contains(body, "token") {
		t.Errorf("for somebody who has not logged in: %d %s", status, body)
	}

	if status, body := ask(orders, "/v1/orders/o-1", "eve"); status != http.StatusNotFound {
		t.Errorf("policies need no keys; the order of somebody else: %d %s", status, body)
	}
	if placed.Principal != "service:app" {
		t.Errorf("the principal is recorded as %q", placed.Principal)
	}

	for _, path := range []string{"/openapi.json", "/docs"} {
		if status, body := ask(orders, path, "ada"); status != http.StatusOK || strings.Contains(body, "accessToken") ||
			strings.Contains(body, "Bearer $access") {
			t.Errorf("%s answers %d, or describes a login that the program does not have", path, status)
		}
	}

	foreign := httptest.NewRequest(http.MethodPost, "/v1/orders/o-1/pay", nil)
	foreign.SetBasicAuth("ada", "")
	foreign.Header.Set("Sec-Fetch-Site", "cross-site")
	w := httptest.NewRecorder()
	orders.ServeHTTP(w, foreign)
	if w.Code != http.StatusForbidden {
		t.Errorf("a request that another site makes a browser send: %d %s", w.Code, w.Body)
	}

	book, err := cqrsflow.Client(customers, customer.Aggregate)
	if err != nil {
		t.Fatal(err)
	}

	if _, err := book.Do(ctx, "ada", &customerv1.RecordPurchase{
		Order:       "o-1",
		Total:       &typev1.Money{Amount: "1.00", Currency: "USD"},
		PurchasedAt: timestamppb.Now(),
	}); err != nil {
		t.Error(err)
	}

	cut, err := book.Do(ctx, "ada", &customerv1.RecordPurchase{
		Order:       "cut",
		Total:       &typev1.Money{Amount: "1.00", Currency: "USD"},
		PurchasedAt: timestamppb.Now(),
	})
	if err == nil || cut.Kind != event.Rejected || cut.Version != 1 {
		t.Errorf("a command after which the state has a text that is not UTF-8: %+v, %v", cut, err)
	}

	if err := customers.Ready(ctx); err != nil {
		t.Error(err)
	}

	if status, _ := ask(customers, "/v1/orders", "ada"); status != http.StatusNotFound {
		t.Errorf("the other App's orders: %d", status)
	}

	if _, err := cqrsflow.Client(customers, order.Aggregate); !errors.Is(err, event.ErrConfig) {
		t.Errorf("a client of the other App's orders: %v", err)
	}
}

// A service has a PostgreSQL, a tracer and metrics of its own, but no Kafka yet. It gets nothing of the features that
// it leaves out, and the command line finds its servers as it finds those of dev.
func TestOwnDatabaseWithEmbeddedKafka(t *testing.T) {
	t.Parallel()
	url := pgtest.URL(t)
	pool, err := pgxpool.ParseConfig(url)
	if err != nil {
		t.Fatal(err)
	}

	database := pool.ConnConfig.Database
	pool.ConnConfig.Database = "wrong"
	pool.MaxConns = 4 // every connection needs the hook, as for a password that expires
	pool.BeforeConnect = func(_ context.Context, c *pgx.ConnConfig) error { c.Database = database; return nil }
	pool.AfterConnect = func(ctx context.Context, c *pgx.Conn) error {
		_, err := c.Exec(ctx, "SET search_path = public")
		return err
	}
	metrics := prometheus.NewRegistry()
	spans := tracetest.NewSpanRecorder()
	c := cqrsflow.Config{
		DataDir:        t.TempDir(),
		Postgres:       pool,
		Metrics:        metrics,
		TracerProvider: sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans)),
	}
	app := runWith(t, c, cqrsflow.Aggregate(order.Aggregate, cqrsflow.List("status")))
	placed := place(t, app, "o-1", "ada")
	if status, body := ask(app, "/v1/orders", "ada", "Cqrs-After: "+placed.String()); status != http.StatusForbidden ||
		len(spans.Ended()) == 0 {
		t.Errorf("without a policy: %d %s; %d spans", status, body, len(spans.Ended()))
	}

	if got := rows(t, cqrsflow.Read(app, order.Aggregate).List(t.Context(), query.After(placed))); got != "o-1" {
		t.Errorf("the list has %q", got)
	}

	// The caller can get an outcome before it is counted.
	poll.Until(t, "the registry has the metrics", func() bool {
		all, err := metrics.Gather()
		return err == nil && strings.Contains(fmt.Sprint(all), "cqrsflow_command_outcomes_total")
	})

	f, err := datadir.FindDevFile(c.DataDir)
	if f == nil {
		t.Fatal("the command line does not find it:", err)
	}

	kafka, err := kgo.NewClient(kgo.SeedBrokers(f.Kafka))
	if err != nil {
		t.Fatal(err)
	}
	defer kafka.Close()
	topics, err := kadm.NewClient(kafka).ListTopics(t.Context())
	if err != nil {
		t.Fatal(err)
	}

	db, err := pgx.Connect(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close(t.Context())
	found, _ := db.Query(t.Context(),
		"SELECT table_schema || '.' || table_name FROM information_schema.tables WHERE table_schema NOT IN "+
			"('pg_catalog', 'information_schema')")
	tables, err := pgx.CollectRows(found, pgx.RowTo[string])
	if err != nil || len(topics) < 3 || len(tables) < 3 {
		t.Fatalf("there are only the topics %v and the tables %v: %v", topics.Names(), tables, err)
	}

	for _, name := range append(topics.Names(), tables...) {
		if regexp.MustCompile(`user|account|experiment|erasure|session|^public`).MatchString(name) {
			t.Errorf("it has %s", name)
		}
	}
}

// A second system with the same prefix and database, but another Kafka, would serve the rows of the first.
func TestDatabaseOfAnotherKafkaIsRefused(t *testing.T) {
	t.Parallel()
	pool, err := pgxpool.ParseConfig(pgtest.URL(t))
	if err != nil {
		t.Fatal(err)
	}

	orders := cqrsflow.Aggregate(order.Aggregate, cqrsflow.List("status"))
	first := runWith(t, cqrsflow.Config{Postgres: pool}, orders)
	rows(t, cqrsflow.Read(first, order.Aggregate).List(t.Context(), query.After(place(t, first, "o-1", "ada"))))
	second, err := cqrsflow.New(cqrsflow.Config{
		Postgres:     pool,
		DataDir:      t.TempDir(),
		OpsAddr:      free,
		Partitions:   2,
		Authenticate: login,
		Logger:       slog.New(slog.DiscardHandler),
	},
		orders, embedded.Config{Kafka: free}.Part())
	if err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := second.Run(ctx); !errors.Is(err, event.ErrConfig) || !strings.Contains(err.Error(), "in another Kafka") {
		t.Errorf("the second system: %v", err)
	}
}

const samplePassword = "a long enough password 7"

// logInAsClerk logs in as a sample user, and returns the header with the access token.
func logInAsClerk(t *testing.T, app *cqrsflow.App) string {
	t.Helper()
	r := httptest.NewRequest(http.MethodPost, "/v1/auth/login",
		strings.NewReader(`{"email":"clerk@example.com","password":"`+samplePassword+`"}`))
	r.Header.Set("Content-Type", "application/json")
	w := httptest.NewRecorder()
	app.ServeHTTP(w, r)
	var tokens struct{ AccessToken string }
	if err := json.Unmarshal(w.Body.Bytes(), &tokens); err != nil || w.Code != http.StatusOK {
		t.Fatalf("a login: %d %s", w.Code, w.Body)
	}

	return "Authorization: Bearer " + tokens.AccessToken
}

func TestUsersBelongToTheDevTenant(t *testing.T) {
	t.Parallel()
	app := run(t, cqrsflow.Tenants(), cqrsflow.Aggregate(order.Aggregate, cqrsflow.List()),
		cqrsflow.Policies(order.Policies), accounts.Config{SamplePassword: samplePassword, DevTenant: "acme"}.Part())
	if err := app.Ready(t.Context()); err != nil {
		t.Fatal(err)
	}

	orders, err := cqrsflow.Client(app, order.Aggregate)
	if err != nil {
		t.Fatal(err)
	}

	token := logInAsClerk(t, app)
	for tenant, want := range map[string]int{"acme": http.StatusOK, "other": http.StatusNotFound} {
		id := event.StreamID("of-" + tenant)
		line := &orderv1.Line{Sku: "x", Name: "X", Quantity: 1, Price: &typev1.Money{Amount: "1.00", Currency: "USD"}}
		command := &orderv1.PlaceOrder{Customer: "ada", Lines: []*orderv1.Line{line}}
		ctx := principal.WithTenant(t.Context(), tenant)
		result, err := orders.Do(ctx, id, command)
		if err != nil {
			t.Fatal(err)
		}

		status, body := ask(app, "/v1/orders/"+string(id), "", token, "Cqrs-After: "+result.Position.String())
		if status != want {
			t.Errorf("an order of %s: got %d %s, want %d", tenant, status, body, want)
		}
	}
}

func TestDevTenantIsRejectedOnRealServers(t *testing.T) {
	_, err := cqrsflow.New(cqrsflow.Config{Authenticate: login}, cqrsflow.Tenants(),
		cqrsflow.Aggregate(order.Aggregate), accounts.Config{DevTenant: "acme"}.Part())
	if want := "is permitted only with the embedded Kafka"; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want an error with %q", err, want)
	}
}

func TestInvalidDevTenantIsRejected(t *testing.T) {
	_, err := cqrsflow.New(cqrsflow.Config{Authenticate: login, DataDir: t.TempDir()}, cqrsflow.Tenants(),
		cqrsflow.Aggregate(order.Aggregate), accounts.Config{DevTenant: "acme/west"}.Part(),
		embedded.Config{Kafka: free}.Part())
	if !errors.Is(err, event.ErrConfig) || !strings.Contains(err.Error(), "acme/west") {
		t.Errorf("got %v, want a configuration error that names the tenant", err)
	}
}

func TestDevTenantNeedsTenants(t *testing.T) {
	t.Parallel()
	cfg := cqrsflow.Config{
		Authenticate: login, DataDir: t.TempDir(), OpsAddr: free, Logger: slog.New(slog.DiscardHandler),
	}
	app, err := cqrsflow.New(cfg, cqrsflow.Aggregate(order.Aggregate), accounts.Config{DevTenant: "acme"}.Part(),
		embedded.Config{Kafka: free}.Part())
	if err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute) // ends Run if the setting is accepted
	defer cancel()
	err = app.Run(ctx)
	if want := "the application has no tenants"; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want an error with %q", err, want)
	}
}

// Without policies nothing restricts a caller, so a visitor for whom the login returns the zero principal is rejected.
func TestVisitorsNeedALoginWithoutPolicies(t *testing.T) {
	for name, parts := range map[string][]cqrsflow.Part{"directly": nil, "behind a gateway": {gateway.Part()}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testmode.RequireServers(t)
			app := runApp(t, cqrsflow.Config{PolicyMode: "off", Authenticate: optionalLogin},
				append(parts, cqrsflow.Aggregate(order.Aggregate, cqrsflow.List()), console.Part())...)
			if err := app.Ready(t.Context()); err != nil {
				t.Fatal(err)
			}

			paths := []string{"/v1/orders", "/v1/orders/o-1/events", "/v1/principal", "/console/lists/order"}
			for _, path := range paths {
				if status, body := ask(app, path, ""); status != http.StatusUnauthorized {
					t.Errorf("%s for a visitor: got %d %s, want 401", path, status, body)
				}
			}

			command := httptest.NewRecorder()
			app.ServeHTTP(command, httptest.NewRequest(http.MethodPost, "/v1/orders/o-1/pay", nil))
			if command.Code != http.StatusUnauthorized {
				t.Errorf("a visitor's command: got %d %s, want 401", command.Code, command.Body)
			}

			for _, path := range []string{"/v1/orders", "/console/lists/order"} {
				if status, body := ask(app, path, "ada"); status != http.StatusOK {
					t.Errorf("%s for a user: got %d %s, want 200", path, status, body)
				}
			}
		})
	}
}

// Accounts, the gateway and the console work inside another program, beside its own login.
func TestFeaturesUnderNew(t *testing.T) {
	for name, parts := range map[string][]cqrsflow.Part{
		"the console alone": {console.Part()},
		"with accounts":     {console.Part(), accounts.Config{SamplePassword: samplePassword}.Part()},
		"behind a gateway":  {console.Part(), accounts.Config{SamplePassword: samplePassword}.Part(), gateway.Part()},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			app := run(
				t, append(parts, cqrsflow.Aggregate(order.Aggregate, cqrsflow.List("status")),
					cqrsflow.Policies(order.Policies))...)
			if err := app.Ready(t.Context()); err != nil {
				t.Fatal(err)
			}

			after := "Cqrs-After: " + place(t, app, "of-ada", "ada").String()
			ask(app, "/v1/orders", "ada", after)
			for user, sees := range map[string]bool{"ada": true, "eve": false} {
				if status, body := ask(app, "/console/lists/order", user); status != http.StatusOK ||
					strings.Contains(body, "of-ada") != sees {
					t.Errorf("the console for %s: %d %s", user, status, body)
				}
			}

			if status, body := ask(app, "/console/lists/order", ""); status == http.StatusOK ||
				strings.Contains(body, "of-ada") {
				t.Errorf("the console for nobody: %d %s", status, body)
			}

			if len(parts) == 1 {
				return
			}

			if status, body := ask(app, "/v1/orders/of-ada", "", logInAsClerk(t, app)); status != http.StatusOK {
				t.Errorf("with the access token: %d %s", status, body)
			}
		})
	}
}

// What waits for an App that ends gets an error.
func TestEnded(t *testing.T) {
	app, err := cqrsflow.New(cqrsflow.Config{Authenticate: login, DataDir: t.TempDir(), OpsAddr: free},
		cqrsflow.Aggregate(order.Aggregate), embedded.Config{Kafka: free}.Part())
	if err != nil {
		t.Fatal(err)
	}

	waiting := make(chan error, 1)
	go func() { waiting <- app.Ready(context.Background()) }()
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if err := app.Run(ended); err != nil {
		t.Errorf("stopped before it has started: %v", err)
	}

	if err := <-waiting; !errors.Is(err, event.ErrUnavailable) {
		t.Errorf("Ready: %v", err)
	}
}

// Errors name what this program has: fields and variables, never flags.
func TestNewReportsMistakes(t *testing.T) {
	orders := cqrsflow.Aggregate(order.Aggregate)
	seeds := []kgo.Opt{kgo.SeedBrokers("kafka:9092")}
	for want, c := range map[string]struct {
		cqrsflow.Config
		parts    []cqrsflow.Part
		variable string
	}{
		"need cqrsflow.Config.Kafka (or CQRSFLOW_KAFKA_BROKERS)": {
			Config: cqrsflow.Config{Kafka: []kgo.Opt{kgo.DialTLS()}},
		},
		"need cqrsflow.Config.Postgres (or CQRSFLOW_POSTGRES_URL)": {Config: cqrsflow.Config{Kafka: seeds}},
		"needs cqrsflow.Config.PrincipalKeys": {
			Config: cqrsflow.Config{Kafka: seeds},
			parts:  []cqrsflow.Part{embedded.Part()},
		},
		"pass only those for connections": {
			Config: cqrsflow.Config{Kafka: append(seeds, kgo.ConsumerGroup("mine"))},
		},
		`cqrsflow.Config.Processor.Workers is "99"`: {
			Config: cqrsflow.Config{Processor: cqrsflow.ProcessorConfig{Workers: 99}},
		},
		`cqrsflow.Config.ProcessRoles is "identity"`: {
			Config: cqrsflow.Config{ProcessRoles: []string{"identity"}},
		},
		"needs accounts.Config.Issuer (or": {parts: []cqrsflow.Part{accounts.Part()}},
		`accounts.Config.Idle is "9000h0m0s"`: {
			parts: []cqrsflow.Part{accounts.Config{Idle: 9000 * time.Hour}.Part()},
		},
		"did you mean CQRSFLOW_KAFKA_BROKERS?": {variable: "CQRSFLOW_KAFKA_BROKER"},
		"does not have elasticsearch.Part()":   {variable: "CQRSFLOW_ELASTICSEARCH_URL"},
	} {
		t.Run(want, func(t *testing.T) {
			if c.variable != "" {
				t.Setenv(c.variable, "x")
			}

			_, err := cqrsflow.New(c.Config, append([]cqrsflow.Part{orders}, c.parts...)...)
			if !errors.Is(err, event.ErrConfig) || !strings.Contains(err.Error(), want) {
				t.Fatalf("got the error %v, want ErrConfig with %q", err, want)
			}
			if strings.Contains(err.Error(), "--") {
				t.Errorf("the error names a command-line flag, which New does not have: %v", err)
			}
		})
	}
}
