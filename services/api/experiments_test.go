package api

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	domain "github.com/cqrsflow/cqrsflow/domain/experiment"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/experiment"
	"github.com/cqrsflow/cqrsflow/internal/readtest"
	"github.com/cqrsflow/cqrsflow/query"
)

// trials is a fake for Experiments, and for an Assigner of the aggregate type order with one kind of unit.
type trials struct {
	ahead  []string
	rows   map[event.StreamID]query.Experiment
	filter query.ExperimentFilter
	report *experiment.Report
	kind   string
}

func (x *trials) Get(_ context.Context, id event.StreamID) (query.Experiment, error) {
	if r, ok := x.rows[id]; ok {
		return r, nil
	}
	return query.Experiment{}, event.ErrNotFound
}

func (x *trials) List(_ context.Context, f query.ExperimentFilter) (query.Page[query.Experiment], error) {
	x.filter = f
	var p query.Page[query.Experiment]
	for _, r := range x.rows {
		p.Items = append(p.Items, r)
	}
	return p, nil
}

func (x *trials) Results(_ context.Context, id event.StreamID) (*experiment.Report, error) {
	if x.rows[id].ID == "" {
		return nil, event.ErrNotFound
	}
	return x.report, nil
}

func (x *trials) Tries(aggregate string) bool { return aggregate == "order" }

func (x *trials) Assign(_ string, unit func(string) string) string {
	if u := unit(x.kind); u != "" {
		return "ship=v2@" + u
	}
	return ""
}

func (x *trials) Variant(id event.StreamID, unit string) (experiment.Shown, error) {
	if x.rows[id].ID == "" {
		return experiment.Shown{}, event.ErrNotFound
	}
	return experiment.Shown{Variant: "v2", Assigned: true, Experiment: string(id), Status: "running"}, nil
}

func (x *trials) Ahead(event.StreamID) []string { return x.ahead }

// withTrials is a fixture with one experiment, ship.
func withTrials(t *testing.T, changes ...func(*Config)) (*fixture, *trials) {
	t.Helper()
	typ, err := domain.Aggregate.Type()
	if err != nil {
		t.Fatal(err)
	}
	at := start
	x := &trials{kind: experiment.Customer, rows: map[event.StreamID]query.Experiment{"ship": {ID: "ship", Version: 2, Document: []byte(`{"status":"running"}`)}},
		report: &experiment.Report{Experiment: "ship", Status: "running", StartedAt: &at, Verdict: experiment.Blocked, Reasons: []experiment.Reason{{Code: "crossover", Detail: "3 units"}}}}
	f := newFixture(t, func(c *Config) {
		c.Aggregates, c.Experiments, c.Assigner = append(c.Aggregates, typ), x, x
		for _, change := range changes {
			change(c)
		}
	})
	f.processor.types[typ.Name] = typ
	return f, x
}

// A command gets the variant of its unit before it is published. If the unit is not known, it is published without one.
func TestCommandsAreAssigned(t *testing.T) {
	f, x := withTrials(t)
	last := func() string { p := f.processor.mu.published; return p[len(p)-1].Variant }
	f.do(http.MethodPost, "/v1/orders/o1/place", placeBody).want(200)
	if got := last(); got != "ship=v2@c1" {
		t.Errorf("the customer of the order is not its unit: %q", got)
	}
	f.do(http.MethodPost, "/v1/orders/o1/place", placeBody, "Cqrs-Unit", "somebody").want(409)
	if got := last(); got != "ship=v2@c1" {
		t.Errorf("the caller's unit overrides the body's: %q", got)
	}
	f.do(http.MethodPost, "/v1/orders/o1/annotate", `{"text":"x"}`).want(200)
	if got := last(); got != "" {
		t.Errorf("a command without a unit is assigned %q", got)
	}
	f.do(http.MethodPost, "/v1/orders/o1/pay", "", "Cqrs-Unit", "c1").want(200)
	if got := last(); got != "ship=v2@c1" {
		t.Errorf("the caller's unit is ignored: %q", got)
	}
	f.do(http.MethodPost, "/v1/accounts/a1/deposit", `{"amount":5}`, "Cqrs-Unit", "c1").want(200)
	if got := last(); got != "" {
		t.Errorf("a type without an experiment is assigned %q", got)
	}
	if p := f.do(http.MethodPost, "/v1/orders/o1/ship", "", "Cqrs-Unit", "no body").want(400).problem(); p.Errors[0].Field != "Cqrs-Unit" {
		t.Error(p)
	}

	x.kind = experiment.Stream
	f.do(http.MethodPost, "/v1/orders/o1/annotate", `{"text":"x"}`).want(200)
	if got := last(); got != "ship=v2@o1" {
		t.Errorf("the stream is not the unit: %q", got)
	}
	x.kind = experiment.User
	f.do(http.MethodPost, "/v1/orders/o1/annotate", `{"text":"x"}`, "Cqrs-Unit", "c1").want(200)
	if got := last(); got != "" {
		t.Errorf("a command without a unit is assigned %q", got)
	}
	r := httptest.NewRequest(http.MethodPost, "/v1/orders/o1/annotate", strings.NewReader(`{"text":"x"}`))
	r.Header.Set("Content-Type", "application/json")
	f.send(r.WithContext(principal.NewContext(r.Context(), principal.Principal{Kind: principal.User, ID: "u-1"}))).want(200)
	if got := last(); got != "ship=v2@u-1" {
		t.Errorf("the caller is not the unit: %q", got)
	}
}

// Customers are always their own unit; otherwise they could choose the variant that they like best, or none. Clerks
// name the customer that they act for.
func TestCustomersDoNotChooseTheirVariant(t *testing.T) {
	access := policies(t)
	f, _ := withTrials(t, func(c *Config) { c.Authenticate, c.Access = byName, access })
	for _, tc := range []struct{ who, unit, want string }{{"ada/customer", "bea", "ada"}, {"ada/customer", "", "ada"}, {"cleo/clerk", "bea", "bea"}} {
		f.do(http.MethodPost, "/v1/orders/o1/pay", "{}", "Authorization", "Bearer "+tc.who, "Cqrs-Unit", tc.unit)
		if p := f.processor.mu.published; p[len(p)-1].Variant != "ship=v2@"+tc.want {
			t.Errorf("%s for %q: %q", tc.who, tc.unit, p[len(p)-1].Variant)
		}
	}
}

func TestBatchesAreAssigned(t *testing.T) {
	f, _ := withTrials(t)
	lines := `{"aggregate":"order","id":"o1","command":"place","data":` + strings.ReplaceAll(placeBody, "\n", "") + `}
{"aggregate":"order","id":"o1","command":"pay","unit":"c1"}
{"aggregate":"order","id":"o1","command":"ship","unit":"no body"}
`
	r := f.do(http.MethodPost, "/v1/commands", lines, "Content-Type", "application/x-ndjson").want(200)
	if answers := strings.Split(strings.TrimSpace(r.body), "\n"); len(answers) != 3 || !strings.Contains(answers[2], `"field":"unit"`) {
		t.Error(r.body)
	}
	var got []string
	for _, c := range f.processor.mu.published {
		got = append(got, c.Variant)
	}
	if len(got) != 2 || got[0] != "ship=v2@c1" || got[1] != "ship=v2@c1" {
		t.Errorf("the lines are assigned %q", got)
	}
	f.do(http.MethodPost, "/v1/commands", lines, "Content-Type", "application/x-ndjson", "Cqrs-Unit", "c1").want(400)
}

func TestExperiments(t *testing.T) {
	f, x := withTrials(t)
	f.models["experiments"].through = []event.Position{{Aggregate: "experiment", Partition: 3, Offset: 7}}
	r := f.do(http.MethodGet, "/v1/experiments?status=running", "").want(200)
	if x.filter.Status != "running" || r.header.Get("Cqrs-Position") != "experiment/3@7" || !strings.Contains(r.body, `{"id":"ship","version":2,"status":"running"}`) {
		t.Errorf("%+v: %s", x.filter, r.body)
	}
	f.do(http.MethodGet, "/v1/experiments?status=finished", "").want(400)
	if r := f.do(http.MethodGet, "/v1/experiments/ship", "").want(200); r.header.Get("ETag") != `"2"` {
		t.Error(r.header)
	}
	f.do(http.MethodGet, "/v1/experiments/none", "").want(404)
	f.do(http.MethodGet, "/v1/experiments/none/results", "").want(404)
	f.do(http.MethodGet, "/v1/experiments/none/assignment?unit=ada", "").want(404)
	f.do(http.MethodGet, "/v1/experiments/ship/assignment", "").want(400)
	r = f.do(http.MethodGet, "/v1/experiments/ship/assignment?unit=ada", "").want(200)
	if got := r.json(); got["variant"] != "v2" || got["assigned"] != true {
		t.Error(got)
	}
	if got := f.do(http.MethodGet, "/v1/experiments/ship/results", "").want(200).json(); got["verdict"] != "blocked" {
		t.Error(got)
	}
	x.ahead = []string{"first"}
	if r := f.do(http.MethodGet, "/v1/experiments/ship/results", "").want(200); !strings.Contains(r.body, `"units_taken"`) || !strings.Contains(r.body, "experiment first was started before") {
		t.Errorf("the results do not name the experiment that takes the units: %s", r.body)
	}
}

// Results include the latest commands to a program's own aggregate types, as they do for all others.
func TestExperimentsWaitForOwnTypes(t *testing.T) {
	pool := readtest.New(t).Pool()
	w, err := query.NewWaiter(query.WaiterConfig{Pool: pool, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- w.Run(ctx) }()
	defer func() {
		stop()
		if err := <-done; err != nil {
			t.Error(err)
		}
	}()
	c := Config{Aggregates: types(t)[2:]}
	c.ReadPostgres(pool, w, true)
	progress := c.Progress[query.ExperimentsModel.Name]
	if _, err := progress.Wait(ctx, nil); err != nil { // from here on, w knows how far the read models are
		t.Fatal(err)
	}
	now, end := context.WithCancel(ctx)
	end()
	if _, err := progress.Wait(now, []event.Position{{Aggregate: "account", Offset: 5}}); err == nil {
		t.Error("it does not wait for the position of the program's own type")
	}
	if _, err := progress.Wait(now, []event.Position{{Aggregate: "order", Offset: 5}}); err != nil {
		t.Errorf("it waits for the position of a type that is not registered: %v", err)
	}
}

// TestExperimentCommands takes an experiment from its definition to its end over HTTP, with refusals on the way.
func TestExperimentCommands(t *testing.T) {
	f, _ := withTrials(t)
	plan := `{"plan":{"unit":"customer","aggregate":"order","control":"v1","candidate":"v2","primary":{"name":"rating","kind":"mean"}}}`
	f.do(http.MethodPost, "/v1/experiments/e/start", "").want(409)
	f.do(http.MethodPost, "/v1/experiments/e/define", strings.Replace(plan, "v2", "v1", 1)).want(409)
	f.do(http.MethodPost, "/v1/experiments/e/define", strings.Replace(plan, "customer", "browser", 1)).want(422)
	f.do(http.MethodPost, "/v1/experiments/e/define", strings.Replace(plan, "primary", "units", 1)).want(400)
	// A variant that does not exist is refused now, not after hundreds of units have been assigned.
	if p := f.do(http.MethodPost, "/v1/experiments/e/define", strings.Replace(plan, `"v2"`, `"v3"`, 1)).want(400).problem(); len(p.Errors) != 1 || p.Errors[0].Field != "plan.candidate" {
		t.Errorf("%+v", p)
	}
	f.do(http.MethodPost, "/v1/experiments/e/define", plan).want(200)
	f.do(http.MethodPost, "/v1/experiments/e/start", "").want(200)
	f.do(http.MethodPost, "/v1/experiments/e/outcomes", `{"unit":"ada","metric":"rating","value":4.5}`).want(200)
	if p := f.do(http.MethodPost, "/v1/experiments/e/outcomes", `{"unit":"ada","metric":"smiles","value":4.5}`).want(409).problem(); p.Code != "metric_unknown" {
		t.Error(p)
	}
	// Sums cannot hold such a number.
	if p := f.do(http.MethodPost, "/v1/experiments/e/outcomes", `{"unit":"ada","metric":"rating","value":1e80}`).want(422).problem(); len(p.Errors) != 1 || p.Errors[0].Field != "value" {
		t.Errorf("%+v", p)
	}
	r := f.do(http.MethodPost, "/v1/experiments/e/stop", `{"reason":"enough"}`).want(200)
	state, _ := r.json()["state"].(map[string]any)
	if state["status"] != "stopped" || state["id"] != "e" {
		t.Error(r.body)
	}
	text, err := json.Marshal(state)
	if err != nil {
		t.Fatal(err)
	}
	if s, err := experiment.ParseState(text); err != nil || s.Plan.Candidate != "v2" || s.StopReason != "enough" || s.StartedAt == nil || s.StartedAt.After(time.Now()) {
		t.Errorf("%+v, %v", s, err)
	}
}

// All operations of experiments are documented, and their references resolve.
func TestExperimentsAreDocumented(t *testing.T) {
	f, _ := withTrials(t)
	if err := f.api.document(); err != nil {
		t.Fatal(err)
	}
	doc := f.do(http.MethodGet, "/openapi.json", "").json()
	schemas := doc["components"].(map[string]any)["schemas"].(map[string]any)
	for _, ref := range refs(doc) {
		if name, ok := strings.CutPrefix(ref, schemaPrefix); !ok || schemas[name] == nil {
			t.Errorf("the reference %s leads nowhere", ref)
		}
	}
	paths := doc["paths"].(map[string]any)
	for _, want := range []string{"/v1/experiments", "/v1/experiments/{id}", "/v1/experiments/{id}/results", "/v1/experiments/{id}/assignment", "/v1/experiments/{id}/define",
		"/v1/experiments/{id}/start", "/v1/experiments/{id}/stop", "/v1/experiments/{id}/outcomes"} {
		if item, ok := paths[want].(map[string]any); !ok {
			t.Errorf("%s is missing", want)
		} else {
			for _, op := range item {
				checkParameters(t, want, op.(map[string]any))
			}
		}
	}
	f.do(http.MethodGet, "/docs", "").want(200)
}
