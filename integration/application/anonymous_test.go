//go:build integration || full

package application_test

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/auth/accounts"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	"github.com/cqrsflow/cqrsflow/gateway"
	"github.com/cqrsflow/cqrsflow/internal/testkit/livetest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

const publicPolicy = `@id("public") permit (
  principal is Anonymous,
  action in [Action::"order.v1.PlaceOrder", Action::"orders.read", Action::"users.read"],
  resource
);`

const openRoutes = `routes:
  - {post: "/v1/orders/{id}/place", backend: api, auth: open, waits: true, command: true}
  - {get: /v1/orders, backend: api, auth: open, waits: true}
  - {get: "/v1/orders/{id}/events", backend: api, auth: open, waits: true}
  - {get: /v1/users, backend: identity, auth: open}
`

// A request without credentials needs an open route and a policy.
func TestAnonymousCallersThroughTheGateway(t *testing.T) {
	t.Parallel()
	testmode.RequireServers(t)

	app := runWithOpenRoutes(t)

	body := `{"customer":"ada","lines":[{"sku":"cd","quantity":1,"total":{"amount":"1.00","currency":"USD"}}]}`
	placed := httptest.NewRecorder()
	app.ServeHTTP(placed, httptest.NewRequest(http.MethodPost, "/v1/orders/o-1/place", strings.NewReader(body)))
	if placed.Code != http.StatusOK {
		t.Fatalf("the command: %d %s", placed.Code, placed.Body)
	}

	after := "Cqrs-After: " + placed.Header().Get("Cqrs-Position")

	for name, tc := range map[string]struct {
		path, header string
		want         int
	}{
		"list":          {"/v1/orders", after, http.StatusOK},
		"users":         {"/v1/users", after, http.StatusOK},
		"no policy":     {"/v1/orders/o-1/events", after, http.StatusUnauthorized},
		"closed route":  {"/v1/orders/o-1", after, http.StatusUnauthorized},
		"invalid token": {"/v1/orders", "Authorization: Bearer expired", http.StatusUnauthorized},
	} {
		t.Run(name, func(t *testing.T) {
			if status, body := ask(app, tc.path, "", tc.header); status != tc.want {
				t.Errorf("%d, want %d: %s", status, tc.want, body)
			}
		})
	}

	t.Run("live query", func(t *testing.T) {
		server := httptest.NewServer(app)
		t.Cleanup(server.Close)
		livetest.Open(t, http.StatusOK, server.URL+"/v1/orders").Until(t, `"id":"o-1"`)
	})
}

// runWithOpenRoutes runs an App with openRoutes and publicPolicy, and waits until it is ready.
func runWithOpenRoutes(t *testing.T) *cqrsflow.App {
	t.Helper()
	routes := filepath.Join(t.TempDir(), "routes.yaml")
	if err := os.WriteFile(routes, []byte(openRoutes), 0o600); err != nil {
		t.Fatal(err)
	}

	app := runApp(t, cqrsflow.Config{}, cqrsflow.Aggregate(order.Aggregate, cqrsflow.List()),
		cqrsflow.Policies(publicPolicy), accounts.Part(), gateway.Config{Routes: routes}.Part())
	if err := app.Ready(t.Context()); err != nil {
		t.Fatal(err)
	}

	return app
}
