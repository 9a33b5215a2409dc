package experiments_test

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/cqrsflowtest"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
	"github.com/cqrsflow/cqrsflow/variants/experiments"
	"github.com/cqrsflow/cqrsflow/variants/experiments/internal/experiment"
)

// shop is an application with orders, experiments and a payment webhook. Its role "command" runs in a separate App,
// which therefore learns about experiments only from Kafka.
type shop struct {
	t     *testing.T
	api   *cqrsflow.App
	kafka *kgo.Client
}

// startShop starts a shop with its own prefix on the servers of the package's system.
func startShop(t *testing.T) *shop {
	t.Helper()
	servers := cqrsflowtest.Start(t)
	postgres, err := pgxpool.ParseConfig(servers.PostgresURL)
	require.NoError(t, err)

	brokers := kgo.SeedBrokers(servers.Broker)
	prefix := "shop" + strings.ToLower(rand.Text()[:8])
	keys := secret.GenerateText("a")
	newApp := func(roles ...string) *cqrsflow.App {
		app, err := cqrsflow.New(cqrsflow.Config{
			Kafka:         []kgo.Opt{brokers},
			Postgres:      postgres,
			Prefix:        prefix,
			ProcessRoles:  roles,
			PrincipalKeys: keys,
			TrustedTopics: "order;service=billing;roles=clerk",
			DataDir:       t.TempDir(),
			OpsAddr:       "127.0.0.1:0",
			Partitions:    2,
			Replication:   1,
			Logger:        slog.New(slog.DiscardHandler),
			Authenticate: func(r *http.Request) (principal.Principal, error) {
				name, role, _ := r.BasicAuth()
				return principal.Principal{Kind: principal.User, ID: name, Roles: []string{role}}, nil
			},
		},
			cqrsflow.Aggregate(order.Aggregate), cqrsflow.Policies(order.Policies), experiments.Part(),
			cqrsflow.Route("POST /webhooks/payments", payByWebhook, cqrsflow.Public(), cqrsflow.AsService("payments")),
			cqrsflow.Policies(`@id("payments") permit (principal == Service::"payments", action, resource);`))
		require.NoError(t, err)
		return app
	}

	require.NoError(t, newApp("project").Migrate(t.Context()))
	s := &shop{t: t, api: newApp("api", "project")}
	runUntilCleanup(t, newApp("command"))
	runUntilCleanup(t, s.api)
	s.kafka, err = kgo.NewClient(brokers, kgo.DefaultProduceTopic(prefix+".order.commands"))
	require.NoError(t, err)
	t.Cleanup(s.kafka.Close)
	return s
}

func payByWebhook(_ http.ResponseWriter, r *http.Request, app *cqrsflow.App) error {
	orders, err := cqrsflow.Client(app, order.Aggregate)
	if err != nil {
		return err
	}

	_, err = orders.Do(r.Context(), event.StreamID(r.FormValue("order")), &orderv1.PayOrder{})
	return err
}

// runUntilCleanup runs an App until the test ends, and returns when the App is ready.
func runUntilCleanup(t *testing.T, app *cqrsflow.App) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- app.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		assert.NoError(t, <-ended)
	})
	require.NoError(t, app.Ready(t.Context()))
}

// request sends a request as a caller such as "ada:customer".
func (s *shop) request(caller, method, path, body string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(method, path, strings.NewReader(body))
	r.Header.Set("Content-Type", "application/json")
	if name, role, ok := strings.Cut(caller, ":"); ok {
		r.SetBasicAuth(name, role)
	}

	w := httptest.NewRecorder()
	s.api.ServeHTTP(w, r)
	return w
}

// post may be called from any goroutine.
func (s *shop) post(caller, path, body string) {
	w := s.request(caller, http.MethodPost, path, body)
	assert.Equal(s.t, http.StatusOK, w.Code, "%s: %s", path, w.Body)
}

func (s *shop) get(path string) string {
	return s.request("root:admin", http.MethodGet, path, "").Body.String()
}

// place places an order of 9.00 dollars.
func (s *shop) place(customer, id string) {
	s.post(customer+":customer", "/v1/orders/"+id+"/place", `{"customer": "`+customer+`", `+
		`"lines": [{"sku": "cd-1", "quantity": 1, "price": {"amount": "9.00", "currency": "USD"}}]}`)
}

// The customers place their orders over HTTP. The results do not depend on who pays these orders.
func TestTheTutorialsExperimentCountsThePaymentsOfAllSenders(t *testing.T) {
	testmode.RequireServers(t)
	planText, err := os.ReadFile("../../docs/tutorial/free-shipping.json")
	require.NoError(t, err)

	senders := map[string]func(s *shop, customer string){
		"the customer over HTTP": func(s *shop, customer string) {
			s.post(customer+":customer", "/v1/orders/"+customer+"/pay", "")
		},
		"staff over HTTP": func(s *shop, customer string) { s.post("cleo:clerk", "/v1/orders/"+customer+"/pay", "") },
		"a webhook":       func(s *shop, customer string) { s.post("", "/webhooks/payments?order="+customer, "") },
		"a Kafka client": func(s *shop, customer string) {
			command := &kgo.Record{
				Key:     []byte(customer),
				Value:   []byte("{}"),
				Headers: []kgo.RecordHeader{{Key: "ce_type", Value: []byte("order.v1.PayOrder")}},
			}
			assert.NoError(s.t, s.kafka.ProduceSync(s.t.Context(), command).FirstErr())
		},
	}
	for name, pay := range senders {
		t.Run(name, func(t *testing.T) {
			s := startShop(t)
			s.post("root:admin", "/v1/experiments/shipping/define", `{"plan": `+string(planText)+`}`)
			s.post("root:admin", "/v1/experiments/shipping/start", "")
			s.awaitStart("shipping")

			var plan experiment.Plan
			require.NoError(t, json.Unmarshal(planText, &plan))
			const customers = 100
			units := map[string]int64{}
			var requests sync.WaitGroup
			for i := range customers {
				customer := fmt.Sprint("c-", i)
				variant, _ := plan.Variant("shipping", customer)
				units[variant]++
				requests.Go(func() {
					s.place(customer, customer)
					pay(s, customer)
				})
			}

			requests.Wait()
			var report experiment.Report
			poll.Until(t, "the results contain all payments", func() bool {
				require.NoError(t, json.Unmarshal([]byte(s.get("/v1/experiments/shipping/results")), &report))
				revenue := report.Metrics[0]
				return revenue.Control.Measured+revenue.Candidate.Measured == customers
			})
			assert.Equal(t, units[order.V1], report.Control)
			assert.Equal(t, units[order.V2], report.Candidate)
			assert.Zero(t, report.Crossed)
			assert.InDelta(t, 9.00, report.Metrics[0].Control.Mean, 1e-9)
			assert.InDelta(t, 11.99, report.Metrics[0].Candidate.Mean, 1e-9, "the price with the shipping fee")
		})
	}
}

// awaitStart waits until both Apps have read that an experiment is running. It uses an order of the customer c-0 that
// is never paid.
func (s *shop) awaitStart(id string) {
	poll.Until(s.t, "the role api assigns variants", func() bool {
		return strings.Contains(s.get("/v1/experiments/"+id+"/assignment?unit=c-0"), `"assigned":true`)
	})

	s.place("c-0", "probe")
	poll.Until(s.t, "the role command lets streams keep their variants", func() bool {
		// The command is rejected, because the order is not paid. The outcome records the variant nevertheless.
		s.request("cleo:clerk", http.MethodPost, "/v1/orders/probe/ship", "")
		return strings.Contains(s.get("/v1/orders/probe/commands?outcome=rejected"), `"assignment"`)
	})
}
