//go:build integration || full

package cli

import (
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/examples/shop/shoppers"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testprogram"
	"github.com/cqrsflow/cqrsflow/variants/experiments"
)

// people are the customers of the tutorial.
var people = shoppers.People{Buy: 0.55, TopUp: 0.4, Leave: 0.03}

const tutorialPlan = "../docs/tutorial/free-shipping.json"

// A live experiment from the plan to the verdict, as in docs/tutorial/experiment.md. Customers respond to a shipping
// fee, and the verdict is correct, also for customers who reject the fee.
func TestExperiment(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "data")
	d := startDev(t, dir)
	d.await("Ctrl-C stops")
	_, size, problem := runCLI(t, "", nil, "experiment", "size", "--rate", "19%", "--effect", "5%")
	if !strings.Contains(size, "27274") {
		t.Errorf("size: %s%s", size, problem)
	}

	d.client(1, "experiment", "start", "shipping")
	d.client(0, "experiment", "define", "shipping", tutorialPlan)
	d.client(0, "experiment", "start", "shipping")
	d.client(1, "experiment", "define", "shipping", tutorialPlan) // it is running, so its plan cannot change
	d.client(1, "experiment", "widen", "shipping", "50%")         // all units already take part

	r := simulate(t, d, "shipping", shoppers.Visits{Seed: 1, Customers: 1000, People: people})
	if r.Verdict != "undecided" || r.Control+r.Candidate != 1000 || r.Crossed != 0 {
		t.Errorf("after 1000 customers: %s, %d and %d seen, %d crossed: %v",
			r.Verdict, r.Control, r.Candidate, r.Crossed, r.Reasons)
	}

	assigned(t, d)
	d.client(0, "experiment", "assignment", "shipping", "ada")

	// The program simulates customers who have already visited.
	simulator := filepath.Join(t.TempDir(), "shoppers")
	if err := testprogram.Build("../examples/shop/cmd/shoppers", simulator); err != nil {
		t.Fatal(err)
	}

	cmd := exec.Command(simulator, "-customers", "10", "-seed", "1", "-top-up", "0.4", "-leave", "0.03", "shipping")
	cmd.Env = append(os.Environ(), "CQRSFLOW_SERVER="+d.file().Server, "CQRSFLOW_TOKEN="+d.file().Token)
	if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "10 customers came: ") {
		t.Errorf("shoppers: %v\n%s", err, out)
	}

	// The earlier customers come first, and change nothing.
	r = simulate(t, d, "shipping", shoppers.Visits{Seed: 1, Customers: 6000, People: people})
	if r.Verdict != "better" || r.Control+r.Candidate != 6000 || r.Crossed != 0 {
		t.Errorf("at the end: %s, %d and %d seen, %d crossed: %v",
			r.Verdict, r.Control, r.Candidate, r.Crossed, r.Reasons)
	}

	if out := d.client(0, "experiment", "results", "shipping"); !strings.Contains(out,
		"better: v2 is better than v1.") {
		t.Errorf("results: %s", out)
	}

	metrics, err := http.Get(d.file().Ops + "/metrics")
	if err != nil {
		t.Fatal(err)
	}

	text, err := io.ReadAll(metrics.Body)
	_ = metrics.Body.Close()
	if err != nil || !strings.Contains(string(text),
		`cqrsflow_command_variants_total{aggregate="order",result="used"}`) ||
		strings.Contains(string(text), `result="unknown"`) {
		t.Errorf("the metrics do not show which variants decided (%v)", err)
	}

	d.client(0, "experiment", "stop", "shipping", "--reason", "v2 brings more revenue")
	var list []struct {
		ID string
		experiments.State
	}
	// the read model follows
	for deadline := time.Now().Add(time.Minute); len(list) == 0 && err == nil && time.Now().Before(deadline); {
		err = json.Unmarshal([]byte(d.client(0, "experiment", "list", "--json", "--status", "stopped")), &list)
	}

	if err != nil || len(list) != 1 || list[0].StopReason != "v2 brings more revenue" {
		t.Errorf("the list: %+v, %v", list, err)
	}

	// To the next experiment come customers who would rather leave than pay the fee. Most customers of the second
	// variant do.
	d.client(0, "experiment", "define", "shipping-2", tutorialPlan)
	d.client(0, "experiment", "start", "shipping-2")
	r = simulate(t, d, "shipping-2", shoppers.Visits{
		Seed:      2,
		Customers: 1500,
		People:    shoppers.People{Buy: 0.55, Leave: 0.9},
	})
	if r.Verdict != "worse" {
		t.Errorf("with customers who leave: %s: %v", r.Verdict, r.Reasons)
	}

	// The read model depends only on the log, so a rebuild does not change the results.
	earlier := d.client(0, "experiment", "results", "shipping", "--json")
	d.client(0, "projection", "rebuild", "experiments")
	if again := d.client(0, "experiment", "results", "shipping", "--json"); again != earlier {
		t.Errorf("after a rebuild the results are\n%s\nthey were\n%s", again, earlier)
	}

	// A comparison takes into account which variant decided a command, so the control still counts as deterministic.
	if out := d.client(0, "compare", "order", "--streams", "2000"); !strings.Contains(out, "v1 is deterministic") {
		t.Errorf("compare: %s", out)
	}

	d.client(0, "verify")
}

// experimentResults contains the fields of GET /v1/experiments/{id}/results that the test checks.
type experimentResults struct {
	Verdict                     string
	Control, Candidate, Crossed int64
	Reasons                     []struct{ Code, Detail string }
}

func simulate(t *testing.T, d *running, id string, v shoppers.Visits) *experimentResults {
	t.Helper()
	v.Concurrent = 4
	visits, err := v.Try(t.Context(), shoppers.Server{Server: d.file().Server, Token: d.file().Token}, id)
	if err != nil {
		t.Fatal(err)
	}

	results := new(experimentResults)
	header := http.Header{
		"Prefer":     {"wait=60"},
		"Cqrs-After": {wire.FormatPositions(slices.Collect(maps.Values(visits.Latest)))},
	}
	err = cmdline.API(&config.Settings{
		Client: config.Client{Server: d.file().Server, Token: d.file().Token},
	}).Call(t.Context(), http.MethodGet, "/v1/experiments/"+id+"/results", nil, header, results)
	if err != nil {
		t.Fatal(err)
	}

	return results
}

// assigned checks that some customers have variants, and not all the same.
func assigned(t *testing.T, d *running) {
	t.Helper()
	var out strings.Builder
	for _, unit := range []string{"ada", "bea", "cleo", "dora", "eve", "fay", "gil", "hal", "ida", "jo"} {
		var shown struct {
			Variant  string
			Assigned bool
		}
		d.get("/v1/experiments/shipping/assignment?unit="+unit, &shown)
		if !shown.Assigned {
			t.Errorf("%s is not assigned: %+v", unit, shown)
		}

		out.WriteString(shown.Variant + " ")
	}

	if got := out.String(); !strings.Contains(got, "v1") || !strings.Contains(got, "v2") {
		t.Errorf("all have the same variant: %s", got)
	}
}

func TestExperimentUsage(t *testing.T) {
	plan, err := os.ReadFile(tutorialPlan)
	if err != nil {
		t.Fatal(err)
	}

	typo := filepath.Join(t.TempDir(), "typo.json")
	if err := os.WriteFile(typo, []byte(strings.Replace(string(plan), `"v2"`, `"v3"`, 1)), 0o600); err != nil {
		t.Fatal(err)
	}

	for _, tc := range []struct {
		want string
		args []string
	}{
		{"no such file", []string{"define", "shipping", "nowhere.json"}},
		{"is not valid JSON", []string{"define", "shipping", "-"}},
		{`order has no variant "v3"; it has v1, v2`, []string{"define", "shipping", typo}},
		{"it needs 1 to 64", []string{"start", "shipping", "--id", strings.Repeat("x", 65)}},
		{"such as 0.25 or 25%", []string{"widen", "shipping", "25"}},
	} {
		if code, out, errs := runCLI(t, "", nil,
			append([]string{"experiment"}, tc.args...)...); code != cmdline.ExitUsage ||
			!strings.Contains(errs, tc.want) {
			t.Errorf("%v: %d, %s%s; want %q", tc.args, code, out, errs, tc.want)
		}
	}
}
