package apiserver

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/examples/shop/customer"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/access/policy"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// byName authenticates by a bearer token of the form "user/role".
func byName(r *http.Request) (context.Context, error) {
	switch name, role, _ := strings.Cut(strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer "), "/"); name {
	case "":
		return nil, errors.New("no token")
	case "down":
		return nil, fmt.Errorf("%w: 10.0.0.7", event.ErrUnavailable)
	default:
		return principal.NewContext(r.Context(), principal.Principal{
			Kind:  principal.User,
			ID:    name,
			Roles: []string{role},
		}), nil
	}
}

// policies returns the built-in policies and more.
func policies(t *testing.T, more ...string) *policy.Set {
	t.Helper()
	words, err := policy.NewVocabulary(types(t), policy.ReadModel{Name: "daily_sales"})
	if err != nil {
		t.Fatal(err)
	}

	sources := []policy.Source{
		{Name: "order", Text: []byte(order.Policies)},
		{Name: "customer", Text: []byte(customer.Policies)},
	}
	for _, s := range policy.Defaults() {
		if !strings.HasSuffix(s.Name, "identity.cedar") { // its aggregates are not registered here
			sources = append(sources, s)
		}
	}

	for _, text := range more {
		sources = append(sources, policy.Source{Name: "more.cedar", Text: []byte(text)})
	}

	set, err := policy.Parse(words, sources)
	if err != nil {
		t.Fatal(err)
	}

	return set
}

// guarded is a fixture that requires tokens and applies policies.
func guarded(t *testing.T, more ...string) *fixture {
	t.Helper()
	set := policies(t, more...)
	return newFixture(t, func(c *setup) { c.Authenticate, c.Access = byName, set })
}

func (f *fixture) as(who, method, path, body string) reply {
	f.t.Helper()
	return f.do(method, path, body, "Authorization", "Bearer "+who)
}

func TestEveryOperationNeedsAToken(t *testing.T) {
	f := guarded(t)
	for _, rt := range f.api.endpoints {
		path := strings.NewReplacer("{aggregates}", "orders", "{id}", "o1", "{command}", "pay", "{commandId}", "c-1").
			Replace(rt.Path)
		r := f.do(rt.Method, path, "")
		if rt.Permission == api.Public {
			if r.status == 401 {
				t.Errorf("%s requires a token", path)
			}

			continue
		}

		if p := r.want(401).problem(); p.Code != "unauthenticated" || r.header.Get("WWW-Authenticate") == "" {
			t.Errorf("%s: %s", path, r.body)
		}

		if p := f.as("down", rt.Method, path, "").want(503).problem(); p.Code != "unavailable" ||
			strings.Contains(p.Detail, "10.0.0.7") {
			t.Errorf("%s: %+v", path, p)
		}
	}

	if len(f.processor.mu.published) > 0 {
		t.Errorf("published without a token: %v", f.processor.mu.published)
	}
	if strings.Count(f.log.String(), "msg=denied") == 0 {
		t.Error("the log has no denials")
	}
}

// A command that no policy can permit is rejected before it is published. If it depends on the state, the processor
// decides.
func TestCommandsAreDeniedBeforeTheyArePublished(t *testing.T) {
	f := guarded(t)
	for who, status := range map[string]int{"ada/auditor": 403, "ada/": 403, "ada/customer": 409, "ada/clerk": 409} {
		r := f.as(who, http.MethodPost, "/v1/orders/o1/pay", "{}").want(status)
		if status == 403 && (r.problem().Code != "permission_denied" || strings.Contains(r.body, "default-deny")) {
			t.Errorf("%s: %s", who, r.body)
		}
	}

	if n := len(f.processor.mu.published); n != 2 {
		t.Errorf("%d commands were published, want 2", n)
	}

	r := f.do(http.MethodPost, "/v1/commands", `{"aggregate":"order","id":"o1","command":"pay"}`, "Content-Type",
		"application/x-ndjson", "Authorization", "Bearer ada/auditor")
	if !strings.Contains(r.want(200).body, `"status":403`) || len(f.processor.mu.published) != 2 {
		t.Errorf("in a batch: %s", r.body)
	}

	if !strings.Contains(f.log.String(),
		"principal=user:ada action=order.v1.PayOrder code=permission_denied policy=default-deny") {
		t.Errorf("the denial is not in the log:\n%s", f.log)
	}
}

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
			f := guarded(t)
			f.orders.one["o1"] = readstore.State{ID: "o1", Version: 1, JSON: []byte("{}")}
			f.orders.owner = "ada"
			f.customers.one["ada"] = readstore.State{ID: "ada", Version: 1, JSON: []byte("{}")}
			f.customers.owner = "ada"
			f.history.snapshot = aggregates.Snapshot{Version: 1, State: &orderv1.OrderState{Customer: "ada"}}
			f.history.outcome = wire.Outcome{
				Aggregate: "order",
				Stream:    "o1",
				CommandID: "c-1",
				Kind:      event.Accepted,
				Principal: "service:cli",
				Events:    []event.Ref{{Version: 1}},
			}
			r := f.as(who, http.MethodGet, tc.path, "")
			if r.status != want {
				t.Errorf("%s for %s: %d, want %d: %s", tc.path, who, r.status, want, r.body)
			}

			if name, role, _ := strings.Cut(who, "/"); role == "customer" && want == 200 {
				for path, read := range map[string]*rows{
					"/v1/orders":     f.orders,
					"/v1/orders?q=x": f.orders,
					"/v1/customers":  f.customers,
				} {
					if tc.path == path && read.filter.Scope.User != name {
						t.Errorf("%s reads the rows of %q for %s", tc.path, read.filter.Scope.User, who)
					}
				}
			}

			if r.header.Get("Cqrs-Stale") != "" {
				t.Errorf("%s for %s reveals that the stream is dead-lettered", tc.path, who)
			}
		}
	}
}

// A filter for the orders of another user selects only among the orders of the caller.
func TestAskingForSomebodyElsesFindsNothing(t *testing.T) {
	f := guarded(t)
	for _, path := range []string{"/v1/orders?customer=ada", "/v1/orders?q=x&customer=ada"} {
		f.as("bea/customer", http.MethodGet, path, "").want(200)
		if got := f.orders.filter; got.Scope.User != "bea" || len(got.Where) != 1 || got.Where[0].Values[0] != "ada" {
			t.Errorf("%s reads %+v", path, got)
		}
	}

	// Users see the outcomes of their own commands, even if the stream does not belong to them.
	f.history.outcome = wire.Outcome{
		Aggregate: "order",
		Stream:    "o1",
		CommandID: "c-1",
		Kind:      event.Rejected,
		Code:      "taken",
		Principal: "user:bea",
	}
	f.history.snapshot = aggregates.Snapshot{Version: 1, State: &orderv1.OrderState{Customer: "ada"}}
	f.as("bea/customer", http.MethodGet, "/v1/orders/o1/commands/c-1", "").want(200)
}

// Permission to send a command to a stream does not include reading it. Only callers who may read the stream see its
// state, whether the command was accepted or not, immediately or later.
func TestStateIsForWhoMayRead(t *testing.T) {
	f := guarded(t,
		`@id("warehouse-ships") permit (principal in Role::"warehouse", action == Action::"order.v1.ShipOrder", resource);
		@id("customers-fetch") permit (principal in Role::"customer", action == Action::"order.v1.ShipOrder", resource);`)
	const state = `"customer":"ada"`
	f.as("ada/customer", http.MethodPost, "/v1/orders/o1/place",
		`{"customer":"ada","lines":[{"sku":"cd","name":"CD","quantity":1,"total":{"amount":"1.00","currency":"USD"}}]}`).want(200)
	for who, sees := range map[string]bool{
		"will/warehouse": false,
		"cleo/clerk":     true,
		"ada/customer":   true,
		"bea/customer":   false,
	} {
		r := f.as(who, http.MethodPost, "/v1/orders/o1/ship", "{}").want(409) // it is not paid
		if strings.Contains(r.body, state) != sees || !sees && !strings.Contains(r.body, `"state":null`) {
			t.Errorf("%s: %s", who, r.body)
		}

		r = f.do(http.MethodPost, "/v1/commands", `{"aggregate":"order","id":"o1","command":"ship"}`, "Content-Type",
			"application/x-ndjson", "Authorization", "Bearer "+who).want(200)
		if strings.Contains(r.body, state) != sees {
			t.Errorf("%s, in a batch: %s", who, r.body)
		}
	}

	f.history.outcome = wire.Outcome{
		Aggregate: "order",
		Stream:    "o1",
		CommandID: "c-1",
		Kind:      event.Rejected,
		Version:   1,
		Principal: "user:bea",
	}
	f.history.snapshot = aggregates.Snapshot{Version: 1, State: &orderv1.OrderState{Customer: "ada"}}
	if r := f.as("bea/customer", http.MethodGet, "/v1/orders/o1/commands/c-1", "").want(200); strings.Contains(r.body,
		state) {
		t.Errorf("the outcome, later: %s", r.body)
	}
}

// A command whose signature had expired before it reached the log may be sent again.
func TestExpiredSignatureIsUnavailable(t *testing.T) {
	f := newFixture(t)
	f.processor.override = func(c wire.Command, _, _ string, _ []byte) (wire.Outcome, error) {
		return wire.Outcome{Kind: event.Denied, Code: "principal_expired", CommandID: c.ID, Message: "not now"}, nil
	}
	if r := f.do(http.MethodPost, "/v1/orders/o1/pay", "{}").want(503); r.problem().Code != "unavailable" ||
		r.header.Get("Retry-After") == "" {
		t.Error(r.body)
	}
}

// Over HTTP, a command gets these codes only during a rolling update, so it may be sent again.
func TestAProcessorOfAnotherReleaseIsUnavailable(t *testing.T) {
	for code, kind := range map[string]event.Kind{
		"not_prepared":    event.Invalid,
		"unknown_field":   event.Invalid,
		"unknown_command": event.Invalid,
		"stream_too_new":  event.Invalid,
		"policies_differ": event.Denied,
	} {
		t.Run(code, func(t *testing.T) {
			f := newFixture(t)
			f.processor.override = func(c wire.Command, _, _ string, _ []byte) (wire.Outcome, error) {
				return wire.Outcome{Kind: kind, Code: code, CommandID: c.ID}, nil
			}

			response := f.do(http.MethodPost, "/v1/orders/o1/pay", "{}", "Idempotency-Key", "k-1").want(503)
			if response.problem().EarlierAttempts != "unknown" {
				t.Errorf("got %s, want the member earlierAttempts", response.body)
			}
			if response.header.Get("Retry-After") == "" {
				t.Errorf("got the headers %v, want Retry-After", response.header)
			}
		})
	}
}

func TestACommandToADamagedStreamIsAServerError(t *testing.T) {
	f := newFixture(t)
	f.processor.override = func(c wire.Command, _, _ string, _ []byte) (wire.Outcome, error) {
		return wire.Outcome{Kind: event.Rejected, Code: wire.CodeStreamUndecodable, CommandID: c.ID}, nil
	}

	problem := f.do(http.MethodPost, "/v1/orders/o1/pay", "{}").want(500).problem()
	if problem.Code != wire.CodeStreamUndecodable || problem.Version != nil {
		t.Errorf("got %+v, want stream_undecodable without a version", problem)
	}
}
