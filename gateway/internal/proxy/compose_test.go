package proxy_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/gateway/internal/proxy"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/http/compose"
)

// A composite route requests its parts in parallel, and a part can use the result of another part. A failed part fails
// the request unless the part is optional.
func TestCompositeRoutes(t *testing.T) {
	var both sync.WaitGroup // neither backend responds before the other has received its request
	both.Add(2)
	meet := func(body string) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			switch {
			case strings.HasPrefix(r.URL.Path, "/echo"):
				echo(w, r)
			case r.URL.Path == "/slow":
				<-r.Context().Done()
			default:
				both.Done()
				both.Wait()
				_, _ = io.WriteString(w, body)
			}
		}
	}
	table, err := proxy.ParseTable("routes.yaml", fmt.Appendf(nil, `
backends:
  shop: {address: %q}
  billing: {address: %q}
routes:
  - {get: "/orders/{id}", backend: shop, auth: open}
  - {get: "/invoices/{id}", backend: billing, auth: open}
  - {get: /echo, backend: billing, auth: open}
  - {get: /slow, backend: billing, auth: open}
  - get: "/all/{id}"
    auth: open
    parts:
      - {name: order, get: "/orders/{id}"}
      - {name: invoice, get: "/invoices/{id}"}
      - {name: echo, get: "/echo?customer={order.customer}"}
      - {name: slow, get: /slow, optional: true, timeout: 10ms}
  - {get: /late, auth: open, parts: [{name: slow, get: /slow, timeout: 10ms}]}
  - {get: "/lost/{where}", auth: open, parts: [{name: lost, get: "/{where}"}]}
  - {get: /itself, auth: open, parts: [{name: again, get: /itself}]}
`, startBackend(t, meet(`{"customer":"a&admin=1"}`)), startBackend(t, meet(`{"due":3}`))))
	if err != nil {
		t.Fatal(err)
	}

	f := newFixture(t, func(c *proxy.Config) { c.Table = table })

	got := f.send("GET", "/all/7", "", "Cqrs-After", "order/1@2")
	var all struct {
		Invoice struct{ Due int }
		Echo    echoed
		Slow    *struct{}
		Errors  map[string]struct{ Status int }
	}
	if err := json.Unmarshal(got.body, &all); err != nil || got.status != http.StatusOK || all.Invoice.Due != 3 {
		t.Fatalf("got %s, %v; want 200 with the invoice", got, err)
	}
	if all.Echo.Target != "/echo?customer=a%26admin%3D1" || all.Echo.Header.Get("Cqrs-After") != "order/1@2" {
		t.Errorf("a part arrived as %+v", all.Echo)
	}
	if all.Slow != nil || len(all.Errors) != 1 || all.Errors["slow"].Status != http.StatusGatewayTimeout {
		t.Errorf("with an optional part that is late: %s", got)
	}

	f.send("GET", "/late", "").expectProblem(t, http.StatusGatewayTimeout, "gateway_timeout")
	f.send("GET", "/lost/nowhere", "").expectProblem(t, http.StatusNotFound, "not_found")
	f.send("GET", "/itself", "").expectProblem(t, http.StatusInternalServerError, "internal")
}

// withComposite starts a gateway whose route /all has the parts. All other paths lead to the handler.
func withComposite(t *testing.T, h http.HandlerFunc, parts ...compose.Part) *fixture {
	return newFixture(t, func(c *proxy.Config) {
		c.Backends = []proxy.Backend{{Name: "one", URL: startBackend(t, h)}}
		c.Table.Routes = []proxy.Route{catchAllRoute("one"), {Methods: []string{"GET"}, Path: "/all", Parts: parts}}
	})
}

func TestResponsesOfParts(t *testing.T) {
	send := func(status int, body string) response {
		backend := func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Retry-After", "120")
			w.WriteHeader(status)
			_, _ = io.WriteString(w, body)
		}
		return withComposite(t, backend, compose.Part{Name: "cart", Get: "/cart"}).send("GET", "/all", "")
	}

	assert.JSONEq(t, `{"cart": null}`, string(send(204, "").body))
	assert.JSONEq(t, `{"cart": null}`, string(send(200, "").body))
	assert.JSONEq(t, `{"cart": null}`, string(send(200, "\n").body))
	assert.JSONEq(t, `{"cart": [1]}`, string(send(200, "[1]").body))
	send(200, "OK").expectProblem(t, 502, "bad_gateway")
	send(302, "").expectProblem(t, 502, "bad_gateway")

	busy := send(503, `{"error": "busy"}`)
	busy.expectProblem(t, 503, "part_failed")
	assert.Equal(t, "120", busy.header.Get("Retry-After"))
}

func TestQueryParametersOfParts(t *testing.T) {
	f := withComposite(t, echo,
		compose.Part{Name: "orders", Get: "/orders?limit={query.limit}&mine=true&status={query.status}"},
		compose.Part{Name: "offers", Get: "/offers?size={query.limit}"})
	for query, want := range map[string][2]string{
		"":                       {"/orders?mine=true", "/offers"},
		"?limit=1":               {"/orders?mine=true&limit=1", "/offers?size=1"},
		"?status=a&status=b":     {"/orders?mine=true&status=a&status=b", "/offers"},
		"?status=a%26mine=false": {"/orders?mine=true&status=a%26mine%3Dfalse", "/offers"},
	} {
		var got struct{ Orders, Offers echoed }
		require.NoError(t, json.Unmarshal(f.send("GET", "/all"+query, "").body, &got))
		assert.Equal(t, want, [2]string{got.Orders.Target, got.Offers.Target}, query)
	}

	for _, query := range []string{"?mine=false", "?size=1", "?limit=", "?limit=%zz", "?limit=1;x=2"} {
		f.send("GET", "/all"+query, "").expectProblem(t, 400, "malformed_request")
	}

	unknown := f.send("GET", "/all?limt=1", "")
	assert.Contains(t, string(unknown.body), "limt: there is no such parameter; there are limit, status")
}

func TestMisplacedQueryParameters(t *testing.T) {
	for part, want := range map[string]string{
		`{name: a, get: "/a/{query.id}"}`:     "must be the whole value of a query parameter",
		`{name: a, get: "/a?b=x{query.id}"}`:  "must be the whole value of a query parameter",
		`{name: a, get: "/a?{query.id}=x"}`:   "must be the whole value of a query parameter",
		`{name: a, get: "/a?limit={limit}"}`:  "a query parameter is written {query.limit}",
		`{name: query, get: "/a?limit=1000"}`: `is not "errors" or "query"`,
	} {
		_, err := proxy.ParseTable("routes.yaml", []byte("routes: [{get: /all, parts: ["+part+"]}]"))
		assert.ErrorContains(t, err, want, part)
	}
}

func TestTheCallerGetsTheMessageOfAFailedPart(t *testing.T) {
	for body, want := range map[string]string{
		`{"error": "no such voucher"}`:                             "no such voucher",
		`{"error": "Unprocessable", "message": "no such voucher"}`: "no such voucher",
		`{"error": {"message": "no such voucher"}}`:                "no such voucher",
		`{"detail": "no such voucher"}`:                            "no such voucher",
		`{"errors": ["no such voucher"]}`:                          `{"errors": ["no such voucher"]}`,
		"no such voucher\n":                                        "no such voucher",
		"<html>no such voucher</html>":                             "",
		strings.Repeat("ä", 1001):                                  strings.Repeat("ä", 1000),
	} {
		backend := func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", http.DetectContentType([]byte(body)))
			w.WriteHeader(http.StatusUnprocessableEntity)
			_, _ = io.WriteString(w, body)
		}
		got := withComposite(t, backend, compose.Part{Name: "voucher", Get: "/voucher"}).send("GET", "/all", "")

		var problem api.Problem
		require.NoError(t, json.Unmarshal(got.body, &problem))
		assert.Equal(t, http.StatusUnprocessableEntity, got.status, body)
		assert.Equal(t, want, problem.Detail, body)
		assert.Empty(t, problem.Errors, body)
	}
}

func TestPlaceholdersAcceptTheNamesOfOtherSystems(t *testing.T) {
	backend := func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/a" {
			_, _ = io.WriteString(w, `{"customer-id": "c", "@this": {"größe": 2}, "ab": "wrong", "a*": "right"}`)
			return
		}

		echo(w, r)
	}
	parts := []compose.Part{
		{Name: "a", Get: "/a"},
		{Name: "b", Get: "/b/{order-id}/{a.customer-id}/{a.@this.größe}/{a.a*}?size={query.page[max-size]}"},
	}
	f := newFixture(t, func(c *proxy.Config) {
		c.Backends = []proxy.Backend{{Name: "one", URL: startBackend(t, backend)}}
		c.Table.Routes = []proxy.Route{
			catchAllRoute("one"), {Methods: []string{"GET"}, Path: "/all/{order-id}", Parts: parts},
		}
	})

	var got struct{ B echoed }
	require.NoError(t, json.Unmarshal(f.send("GET", "/all/o?page[max-size]=5", "").body, &got))
	assert.Equal(t, "/b/o/c/2/right?size=5", got.B.Target)
}
