package experiments_test

import (
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	"github.com/cqrsflow/cqrsflow/extras/embedded"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
	"github.com/cqrsflow/cqrsflow/variants/experiments"
	"github.com/cqrsflow/cqrsflow/variants/experiments/internal/experiment"
)

// runWithTenants runs an application with tenants until the test ends. Every caller is an admin, and belongs to the
// tenant in the header "Test-Tenant", if there is one.
func runWithTenants(t *testing.T) *cqrsflow.App {
	t.Helper()
	const freePort = "127.0.0.1:0"
	app, err := cqrsflow.New(cqrsflow.Config{
		DataDir:    t.TempDir(),
		OpsAddr:    freePort,
		Partitions: 2,
		Logger:     slog.New(slog.DiscardHandler),
		Authenticate: func(r *http.Request) (principal.Principal, error) {
			tenant := r.Header.Get("Test-Tenant")
			return principal.Principal{Kind: principal.User, ID: "root", Tenant: tenant, Roles: []string{"admin"}}, nil
		},
	}, cqrsflow.Tenants(), cqrsflow.Aggregate(order.Aggregate), experiments.Part(),
		embedded.Config{Kafka: freePort}.Part())
	require.NoError(t, err)

	runUntilCleanup(t, app)
	return app
}

// Customers with the same ID in two tenants are two units.
func TestUnitsOfTenantsAreMeasured(t *testing.T) {
	testmode.RequireServers(t)
	app := runWithTenants(t)
	var positions []string
	serve := func(method, tenant, path, body string) *httptest.ResponseRecorder {
		r := httptest.NewRequest(method, "/v1/"+path, strings.NewReader(body))
		r.Header.Set("Content-Type", "application/json")
		r.Header.Set("Test-Tenant", tenant)
		if method == http.MethodGet {
			r.Header.Set("Cqrs-After", strings.Join(positions, ","))
		}

		w := httptest.NewRecorder()
		app.ServeHTTP(w, r)
		return w
	}
	post := func(tenant, path, body string) {
		t.Helper()
		w := serve(http.MethodPost, tenant, path, body)
		require.Equal(t, http.StatusOK, w.Code, "%s: %s", path, w.Body)
		positions = append(positions, w.Header().Get("Cqrs-Position"))
	}

	post("", "experiments/trial/define", `{"plan": {"unit": "customer", "aggregate": "order", "control": "v1",
		"candidate": "v2", "primary": {"name": "rating", "kind": "mean"}}}`)
	post("", "experiments/trial/start", "")
	poll.Until(t, "the API assigns units", func() bool {
		shown := serve(http.MethodGet, "", "experiments/trial/assignment?unit=acme/ada", "")
		return strings.Contains(shown.Body.String(), `"assigned":true`)
	})

	for _, tenant := range []string{"acme", "globex"} {
		post(tenant, "orders/o-1/place",
			`{"customer": "ada", "lines": [{"sku": "x", "quantity": 1, "price": {"amount": "1.00", "currency": "USD"}}]}`)
	}

	post("", "experiments/trial/outcomes", `{"unit": "acme/ada", "metric": "rating", "value": 4.5}`)

	results := serve(http.MethodGet, "", "experiments/trial/results", "")
	require.Equal(t, http.StatusOK, results.Code, results.Body.String())
	var report experiment.Report
	require.NoError(t, json.Unmarshal(results.Body.Bytes(), &report))
	assert.EqualValues(t, 2, report.Control+report.Candidate, results.Body.String())
	rating := report.Metrics[0]
	assert.EqualValues(t, 1, rating.Control.Measured+rating.Candidate.Measured, results.Body.String())
}
