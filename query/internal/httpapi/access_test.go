package httpapi_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/cqrsflow/cqrsflow/event"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/internal/testkit/apitest"
)

// Callers see everything, their own, or nothing, as policies permit. Rows that they may not see are not even read.
func TestQueriesShowWhatTheCallerMaySee(t *testing.T) {
	for _, tc := range []struct {
		path string
		// The statuses for a clerk, an auditor, the customer who owns it, another customer, and a user without a role.
		clerk, auditor, own, other, nobody int
	}{
		{"/v1/orders/o1", 200, 200, 200, 404, 403},
		{"/v1/orders", 200, 200, 200, 200, 403},
		{"/v1/orders?q=x", 200, 200, 200, 200, 403},
		{"/v1/customers/ada", 403, 200, 200, 404, 403},
		{"/v1/customers", 403, 200, 200, 200, 403},
		{"/v1/sales/daily", 403, 200, 403, 403, 403},
		{"/v1/orders/o1/events", 403, 200, 403, 403, 403},
		{"/v1/events?correlation=c-1", 403, 200, 403, 403, 403},
		{"/v1/orders/o1/state", 403, 200, 403, 403, 403},
		{"/v1/orders/o1/commands/c-1", 200, 200, 200, 404, 403},
	} {
		for who, want := range map[string]int{
			"cleo/clerk":   tc.clerk,
			"ann/auditor":  tc.auditor,
			"ada/customer": tc.own,
			"bea/customer": tc.other,
			"eve/":         tc.nobody,
		} {
			f := apitest.Guarded(t)
			f.Orders.ByID["o1"] = readstore.State{ID: "o1", Version: 1, JSON: []byte("{}")}
			f.Orders.Owner = "ada"
			f.Customers.ByID["ada"] = readstore.State{ID: "ada", Version: 1, JSON: []byte("{}")}
			f.Customers.Owner = "ada"
			f.History.Snapshot = aggregates.Snapshot{Version: 1, State: &orderv1.OrderState{Customer: "ada"}}
			f.History.StoredOutcome = wire.Outcome{
				Aggregate: "order",
				Stream:    "o1",
				CommandID: "c-1",
				Kind:      event.Accepted,
				Principal: "service:cli",
				Events:    []event.Ref{{Version: 1}},
			}
			r := f.As(who, http.MethodGet, tc.path, "")
			if r.Status != want {
				t.Errorf("%s for %s: %d, want %d: %s", tc.path, who, r.Status, want, r.Body)
			}

			if name, role, _ := strings.Cut(who, "/"); role == "customer" && want == 200 {
				for path, read := range map[string]*apitest.Rows{
					"/v1/orders":     f.Orders,
					"/v1/orders?q=x": f.Orders,
					"/v1/customers":  f.Customers,
				} {
					if tc.path == path && read.Filter.Scope.User != name {
						t.Errorf("%s reads the rows of %q for %s", tc.path, read.Filter.Scope.User, who)
					}
				}
			}

			if r.Header.Get("Cqrs-Stale") != "" {
				t.Errorf("%s for %s reveals that the stream is dead-lettered", tc.path, who)
			}
		}
	}
}

// A filter for the orders of another user selects only among the orders of the caller.
func TestAskingForSomebodyElsesFindsNothing(t *testing.T) {
	f := apitest.Guarded(t)
	for _, path := range []string{"/v1/orders?customer=ada", "/v1/orders?q=x&customer=ada"} {
		f.As("bea/customer", http.MethodGet, path, "").Want(200)
		if got := f.Orders.Filter; got.Scope.User != "bea" || len(got.Where) != 1 || got.Where[0].Values[0] != "ada" {
			t.Errorf("%s reads %+v", path, got)
		}
	}

	// Users see the outcomes of their own commands, even if the stream does not belong to them.
	f.History.StoredOutcome = wire.Outcome{
		Aggregate: "order",
		Stream:    "o1",
		CommandID: "c-1",
		Kind:      event.Rejected,
		Code:      "taken",
		Principal: "user:bea",
	}
	f.History.Snapshot = aggregates.Snapshot{Version: 1, State: &orderv1.OrderState{Customer: "ada"}}
	f.As("bea/customer", http.MethodGet, "/v1/orders/o1/commands/c-1", "").Want(200)
}
