package httpapi_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/cqrsflow/cqrsflow/event"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/testkit/apitest"
)

// A command that no policy can permit is rejected before it is published. If it depends on the state, the processor
// decides.
func TestCommandsAreDeniedBeforeTheyArePublished(t *testing.T) {
	f := apitest.Guarded(t)
	for who, status := range map[string]int{"ada/auditor": 403, "ada/": 403, "ada/customer": 409, "ada/clerk": 409} {
		r := f.As(who, http.MethodPost, "/v1/orders/o1/pay", "{}").Want(status)
		if status == 403 && (r.Problem().Code != "permission_denied" || strings.Contains(r.Body, "default-deny")) {
			t.Errorf("%s: %s", who, r.Body)
		}
	}

	if n := len(f.Processor.Published()); n != 2 {
		t.Errorf("%d commands were published, want 2", n)
	}

	r := f.Do(http.MethodPost, "/v1/commands", `{"aggregate":"order","id":"o1","command":"pay"}`, "Content-Type",
		"application/x-ndjson", "Authorization", "Bearer ada/auditor")
	if !strings.Contains(r.Want(200).Body, `"status":403`) || len(f.Processor.Published()) != 2 {
		t.Errorf("in a batch: %s", r.Body)
	}

	if !strings.Contains(f.Log.String(),
		"principal=user:ada action=order.v1.PayOrder code=permission_denied policy=default-deny") {
		t.Errorf("the denial is not in the log:\n%s", f.Log)
	}
}

// Permission to send a command to a stream does not include reading it. Only callers who may read the stream see its
// state, whether the command was accepted or not, immediately or later.
func TestStateIsForWhoMayRead(t *testing.T) {
	f := apitest.Guarded(t,
		`@id("warehouse-ships") permit (principal in Role::"warehouse", action == Action::"order.v1.ShipOrder", resource);
		@id("customers-fetch") permit (principal in Role::"customer", action == Action::"order.v1.ShipOrder", resource);`)
	const state = `"customer":"ada"`
	f.As("ada/customer", http.MethodPost, "/v1/orders/o1/place",
		`{"customer":"ada","lines":[{"sku":"cd","name":"CD","quantity":1,"total":{"amount":"1.00","currency":"USD"}}]}`).Want(200)
	for who, sees := range map[string]bool{
		"will/warehouse": false,
		"cleo/clerk":     true,
		"ada/customer":   true,
		"bea/customer":   false,
	} {
		r := f.As(who, http.MethodPost, "/v1/orders/o1/ship", "{}").Want(409) // it is not paid
		if strings.Contains(r.Body, state) != sees || !sees && !strings.Contains(r.Body, `"state":null`) {
			t.Errorf("%s: %s", who, r.Body)
		}

		r = f.Do(http.MethodPost, "/v1/commands", `{"aggregate":"order","id":"o1","command":"ship"}`, "Content-Type",
			"application/x-ndjson", "Authorization", "Bearer "+who).Want(200)
		if strings.Contains(r.Body, state) != sees {
			t.Errorf("%s, in a batch: %s", who, r.Body)
		}
	}

	f.History.StoredOutcome = wire.Outcome{
		Aggregate: "order",
		Stream:    "o1",
		CommandID: "c-1",
		Kind:      event.Rejected,
		Version:   1,
		Principal: "user:bea",
	}
	f.History.Snapshot = aggregates.Snapshot{Version: 1, State: &orderv1.OrderState{Customer: "ada"}}
	if r := f.As("bea/customer", http.MethodGet, "/v1/orders/o1/commands/c-1", "").Want(200); strings.Contains(r.Body,
		state) {
		t.Errorf("the outcome, later: %s", r.Body)
	}
}
