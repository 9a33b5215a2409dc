package proxy_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/cqrsflow/cqrsflow/gateway/internal/proxy"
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
  - {get: /lost, auth: open, parts: [{name: lost, get: /nowhere}]}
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
	f.send("GET", "/lost", "").expectProblem(t, http.StatusNotFound, "not_found")
	f.send("GET", "/itself", "").expectProblem(t, http.StatusInternalServerError, "internal")
}
