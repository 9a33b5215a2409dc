package experiments_test

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/cqrsflowtest"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
	"github.com/cqrsflow/cqrsflow/variants/experiments"
)

func TestMain(m *testing.M) {
	cqrsflowtest.Main(m, cqrsflow.Config{Authenticate: func(r *http.Request) (principal.Principal, error) {
		name, role, _ := r.BasicAuth()
		return principal.Principal{Kind: principal.User, ID: name, Roles: []string{role}}, nil
	}}, cqrsflow.Aggregate(order.Aggregate), experiments.Part())
}

// Experiments can be defined, started, queried and stopped over HTTP. Invalid requests are rejected.
func TestOverHTTP(t *testing.T) {
	testmode.RequireServers(t)
	system := cqrsflowtest.Start(t)
	role := "admin"
	after := ""
	do := func(method, path, body string, status int, want ...string) http.Header {
		t.Helper()
		r := httptest.NewRequest(method, "/v1/"+path, strings.NewReader(body))
		r.SetBasicAuth("ada", role)
		r.Header.Set("Content-Type", "application/json")
		if method == http.MethodGet && after != "" {
			r.Header.Set("Cqrs-After", after)
		}

		w := httptest.NewRecorder()
		system.App.ServeHTTP(w, r)
		if w.Code != status || slices.ContainsFunc(want, func(text string) bool {
			return !strings.Contains(w.Body.String(), text)
		}) {
			t.Errorf("%s %s: %d %s; want %d with %q", method, path, w.Code, w.Body, status, want)
		}

		if method == http.MethodPost && status == http.StatusOK {
			after = strings.TrimPrefix(after+","+w.Header().Get("Cqrs-Position"), ",")
		}

		return w.Header()
	}
	const get, post = http.MethodGet, http.MethodPost
	plan := `{"plan":{"unit":"customer","aggregate":"order","control":"v1","candidate":"v2","primary":{"name":"rating","kind":"mean"}}}`
	do(post, "experiments/first/start", "", 409, "experiment_not_found")
	do(post, "experiments/first/define", strings.Replace(plan, "v2", "v1", 1), 409, "plan_invalid")
	do(post, "experiments/first/define", strings.Replace(plan, "customer", "browser", 1), 422)
	do(post, "experiments/first/define", strings.Replace(plan, "primary", "units", 1), 400)
	// A variant that does not exist is rejected now, not after hundreds of units have been assigned.
	do(post, "experiments/first/define", strings.Replace(plan, "v2", "v3", 1), 400, "plan.candidate")
	for _, id := range []string{"first", "second"} {
		do(post, "experiments/"+id+"/define", plan, 200)
		do(post, "experiments/"+id+"/start", "", 200)
	}

	do(post, "experiments/first/outcomes", `{"unit":"ada","metric":"rating","value":4.5}`, 200)
	do(post, "experiments/first/outcomes", `{"unit":"ada","metric":"smiles","value":4.5}`, 409, "metric_unknown")
	// The value is too large to be added up.
	do(post, "experiments/first/outcomes", `{"unit":"ada","metric":"rating","value":1e80}`, 422, `"field":"value"`)
	// Results also wait for the positions of the application's aggregate types.
	do(post, "orders/o-1/place",
		`{"customer":"ada","lines":[{"sku":"x","quantity":1,"price":{"amount":"1.00","currency":"USD"}}]}`, 200)

	if h := do(get, "experiments?status=running&limit=1", "", 200, `"items":[{"id":"second","version":2,`,
		`"cursor"`); !strings.Contains(h.Get("Cqrs-Position"), "order/") {
		t.Errorf("the position is %q", h.Get("Cqrs-Position"))
	}

	do(get, "experiments?status=defined", "", 200, `"items":[]`)
	do(get, "experiments?status=finished", "", 400)
	if h := do(get, "experiments/second", "", 200, `"status":"running"`); h.Get("ETag") != `"2"` {
		t.Error(h)
	}

	for _, path := range []string{"none", "none/results", "none/assignment?unit=ada"} {
		do(get, "experiments/"+path, "", 404)
	}

	do(get, "experiments/second/results", "", 200, `"verdict":"undecided"`, "experiment first was started before")
	do(get, "experiments/first/assignment", "", 400)
	role = "customer"
	do(get, "experiments/first/assignment?unit=ada", "", 200, `"assigned":true`)
	do(get, "experiments/first/assignment?unit=bea", "", 403)
	do(get, "experiments/first", "", 403)
	role = "admin"
	do(post, "experiments/first/stop", `{"reason":"enough"}`, 200, `"status":"stopped"`, `"stopReason":"enough"`)
}
