//go:build integration || full

package application_test

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/tidwall/gjson"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/auth/accounts"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/examples/shop/customer"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/extras/embedded"
	"github.com/cqrsflow/cqrsflow/gateway"
	"github.com/cqrsflow/cqrsflow/internal/testkit/livetest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
	"github.com/cqrsflow/cqrsflow/query"
	typev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/type/v1"
)

// orderIDs returns a query for the IDs of all orders.
func orderIDs(path string, isPublic bool) query.Spec[[]string] {
	return query.Spec[[]string]{
		Path: path, Model: "orders", Public: isPublic,
		Handle: func(ctx context.Context, r *query.Request) (ids []string, err error) {
			err = r.Tx.QueryRow(ctx, `SELECT array(SELECT id FROM orders ORDER BY id)`).Scan(&ids)
			return ids, err
		},
	}
}

// publicParts returns an application whose policy permits more than is declared public. The customers are declared
// public, but no policy permits them.
func publicParts(more ...cqrsflow.Part) []cqrsflow.Part {
	return append(more,
		cqrsflow.Aggregate(order.Aggregate, cqrsflow.List(), cqrsflow.PublicList()),
		cqrsflow.Aggregate(customer.Aggregate, cqrsflow.List(), cqrsflow.PublicList()),
		cqrsflow.Query(orderIDs("/v1/public-ids", true)),
		cqrsflow.Query(orderIDs("/v1/ids-of/{name}", true)),
		cqrsflow.Query(orderIDs("/v1/private-ids", false)),
		cqrsflow.Policies(`@id("everybody")
			permit (principal, action in [Action::"orders.read", Action::"orders.history"], resource);`))
}

// tenantLogin knows an admin of acme, an admin without a tenant, and a service. Requests without a name are
// anonymous.
func tenantLogin(r *http.Request) (principal.Principal, error) {
	switch name, _, _ := r.BasicAuth(); name {
	case "":
		return principal.Principal{}, nil
	case "ada":
		return principal.Principal{Kind: principal.User, ID: name, Roles: []string{"admin"}, Tenant: "acme"}, nil
	case "root":
		return principal.Principal{Kind: principal.User, ID: name, Roles: []string{"admin"}}, nil
	case "billing":
		return principal.Principal{Kind: principal.Service, ID: name}, nil
	default:
		return principal.Principal{}, errors.New("unknown user")
	}
}

// placeInTenant places an order, and waits until the list contains it.
func placeInTenant(t *testing.T, app *cqrsflow.App, tenant string, id event.StreamID) {
	t.Helper()
	orders, err := cqrsflow.Client(app, order.Aggregate)
	require.NoError(t, err)

	ctx := principal.WithTenant(t.Context(), tenant)
	line := &orderv1.Line{Sku: "x", Quantity: 1, Price: &typev1.Money{Amount: "1.00", Currency: "USD"}}
	placed, err := orders.Do(ctx, id, &orderv1.PlaceOrder{Customer: "ada", Lines: []*orderv1.Line{line}})
	require.NoError(t, err)

	_, err = cqrsflow.Read(app, order.Aggregate).Count(ctx, query.After(placed.Position))
	require.NoError(t, err)
}

func TestPublicQueriesThroughTheDefaultGateway(t *testing.T) {
	t.Parallel()
	testmode.RequireServers(t)

	app := runApp(t, cqrsflow.Config{}, publicParts(accounts.Part(), gateway.Part())...)
	require.NoError(t, app.Ready(t.Context()))
	placeInTenant(t, app, "", "o-1")
	server := httptest.NewServer(app)
	t.Cleanup(server.Close)

	for path, want := range map[string]int{
		"/v1/orders":             200,
		"/v1/orders/o-1":         200,
		"/v1/public-ids":         200,
		"/v1/orders?tenant=acme": 400,
		"/v1/ids-of/ada":         200,
		"/v1/ids-of/%ff":         400,
		"/v1/customers":          401,
		"/v1/private-ids":        401,
		"/v1/orders/o-1/events":  401,
		"/v1/orders/o-1/state":   401,
	} {
		t.Run(path, func(t *testing.T) {
			status, body := ask(app, path, "")
			require.Equal(t, want, status, body)
		})
	}

	t.Run("an invalid token is rejected", func(t *testing.T) {
		status, body := ask(app, "/v1/orders", "", "Authorization: Bearer expired")
		require.Equal(t, http.StatusUnauthorized, status, body)
	})

	t.Run("a live query works, and counts against the rate limit", func(t *testing.T) {
		live := livetest.Open(t, http.StatusOK, server.URL+"/v1/orders")
		require.NotEmpty(t, live.Header.Get("RateLimit"))
		placeInTenant(t, app, "", "o-2")
		live.Until(t, `"o-2"`)
	})

	t.Run("OpenAPI marks the token as optional", func(t *testing.T) {
		_, document := ask(app, "/openapi.json", "")
		securityOf := func(path string) string { return gjson.Get(document, "paths."+path+".get.security").Raw }
		require.JSONEq(t, `[{}, {"accessToken": []}]`, securityOf("/v1/orders"))
		require.JSONEq(t, `[{}, {"accessToken": []}]`, securityOf("/v1/public-ids"))
		require.JSONEq(t, `[{"accessToken": []}]`, securityOf("/v1/private-ids"))
	})
}

var publicTenantCases = map[string]struct {
	path, as string
	status   int
	want     string
}{
	"a custom query":               {"/v1/public-ids?tenant=acme", "", 200, `["of-acme"]`},
	"another tenant":               {"/v1/public-ids?tenant=other", "", 200, `["of-other"]`},
	"an unknown tenant":            {"/v1/public-ids?tenant=unknown", "", 200, `[]`},
	"a list":                       {"/v1/orders?tenant=acme", "", 200, `"total":1`},
	"an item":                      {"/v1/orders/of-acme?tenant=acme", "", 200, "of-acme"},
	"an item of another tenant":    {"/v1/orders/of-other?tenant=acme", "", 404, "not_found"},
	"no tenant":                    {"/v1/orders", "", 400, "add ?tenant="},
	"an invalid tenant":            {"/v1/public-ids?tenant=a'b", "", 400, "tenant"},
	"two tenants":                  {"/v1/orders?tenant=acme&tenant=other", "", 400, "only once"},
	"no policy":                    {"/v1/customers?tenant=acme", "", 401, "unauthenticated"},
	"invalid credentials":          {"/v1/orders?tenant=acme", "eve", 401, "unauthenticated"},
	"a user":                       {"/v1/public-ids", "ada", 200, `["of-acme"]`},
	"a user keeps the roles":       {"/v1/customers?tenant=acme", "ada", 200, "items"},
	"a user of another tenant":     {"/v1/customers?tenant=other", "ada", 403, "without credentials"},
	"a user without a tenant":      {"/v1/customers?tenant=other", "root", 403, "without credentials"},
	"a service selects the tenant": {"/v1/public-ids?tenant=other", "billing", 200, `["of-other"]`},
}

func TestPublicQueriesWithTenants(t *testing.T) {
	t.Parallel()
	testmode.RequireServers(t)

	cfg := cqrsflow.Config{
		PrincipalKeys: "test:bmV3bmV3bmV3bmV3bmV3bmV3bmV3bmV3bmV3bmV3bmU=",
		Logger:        slog.New(slog.DiscardHandler),
		Authenticate:  tenantLogin,
	}
	backend := runUntilCleanup(t, cfg, publicParts(cqrsflow.Tenants(), embedded.Config{Kafka: free}.Part())...)
	backendServer := httptest.NewServer(backend)
	t.Cleanup(backendServer.Close)
	cfg.ProcessRoles = []string{"gateway"}
	front := runUntilCleanup(t, cfg, publicParts(cqrsflow.Tenants(), gateway.Config{API: backendServer.URL}.Part())...)
	frontServer := httptest.NewServer(front)
	t.Cleanup(frontServer.Close)
	placeInTenant(t, backend, "acme", "of-acme")
	placeInTenant(t, backend, "other", "of-other")

	for setup, app := range map[string]*cqrsflow.App{"no gateway": backend, "gateway in another process": front} {
		for name, tc := range publicTenantCases {
			t.Run(setup+"/"+name, func(t *testing.T) {
				status, body := ask(app, tc.path, tc.as)
				require.Equal(t, tc.status, status, body)
				require.Contains(t, body, tc.want)
			})
		}
	}

	t.Run("a query that is not public needs a login without a gateway, too", func(t *testing.T) {
		shared := runUntilCleanup(t, cqrsflow.Config{PrincipalKeys: cfg.PrincipalKeys, Authenticate: tenantLogin},
			publicParts(embedded.Config{Kafka: free}.Part(), cqrsflow.Policies(`@id("history")
				permit (principal is Anonymous, action == Action::"customers.history", resource);`))...)
		placeInTenant(t, shared, "", "o-1")
		for path, want := range map[string]int{
			"/v1/orders/o-1": 200, "/v1/public-ids": 200,
			"/v1/private-ids": 401, "/v1/orders/o-1/state": 401, "/v1/orders/o-1/events": 401,
		} {
			status, body := ask(shared, path, "")
			require.Equal(t, want, status, "%s: %s", path, body)
		}
	})

	t.Run("a query that is not public has no parameter for the tenant", func(t *testing.T) {
		status, body := ask(backend, "/v1/private-ids?tenant=acme", "ada")
		require.Equal(t, http.StatusBadRequest, status, body)
	})

	t.Run("an anonymous caller cannot use the header for the tenant", func(t *testing.T) {
		status, body := ask(backend, "/v1/private-ids", "", "Cqrs-Tenant: acme")
		require.Equal(t, http.StatusUnauthorized, status, body)
	})

	t.Run("a live query stays in its tenant", func(t *testing.T) {
		live := livetest.Open(t, http.StatusOK, frontServer.URL+"/v1/public-ids?tenant=acme")
		placeInTenant(t, backend, "other", "secret")
		placeInTenant(t, backend, "acme", "second")
		require.JSONEq(t, `["of-acme", "second"]`, live.Until(t, "second"))
	})
}

func TestInvalidPublicQueries(t *testing.T) {
	t.Run("a public list needs a list", func(t *testing.T) {
		_, err := cqrsflow.New(cqrsflow.Config{}, cqrsflow.Aggregate(order.Aggregate, cqrsflow.PublicList()))
		require.ErrorContains(t, err, "add cqrsflow.List()")
	})

	t.Run("the parameter tenant is reserved", func(t *testing.T) {
		spec := orderIDs("/v1/ids", true)
		spec.Params = map[string]string{"tenant": "The tenant."}
		_, err := cqrsflow.New(cqrsflow.Config{}, publicParts(cqrsflow.Tenants(), cqrsflow.Query(spec))...)
		require.ErrorContains(t, err, "use Request.Tenant")
	})
}
