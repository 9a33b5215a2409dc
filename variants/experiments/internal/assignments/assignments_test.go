package assignments_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"

	"go.uber.org/goleak"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	experimentv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/experiment/v1"
	"github.com/cqrsflow/cqrsflow/variants/experiments/internal/assignments"
	"github.com/cqrsflow/cqrsflow/variants/experiments/internal/domain"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func plan(change func(*experimentv1.Plan)) *experimentv1.Plan {
	p := &experimentv1.Plan{
		Aggregate: "order",
		Unit:      "customer",
		Control:   "v1",
		Candidate: "v2",
		Primary:   &experimentv1.Metric{Name: "orders", Kind: "mean"},
	}
	if change != nil {
		change(p)
	}

	return p
}

// follow starts a follower and waits until it is ready. It runs until stop is called or the test ends.
func follow(t *testing.T, l *logtest.Log, log *slog.Logger) (f *assignments.Follower, stop func()) {
	t.Helper()
	f, err := assignments.New(assignments.Config{
		Kafka:      l.Client(),
		Experiment: aggregates.MustTypeOf(domain.Aggregate),
		Types:      logtest.Types(t, "order"),
		Logger:     log,
	})
	if err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- f.Run(ctx) }()
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(stop)
	poll.Until(t, "the follower is ready", func() bool { ok, _ := f.Ready(); return ok })
	return f, stop
}

func quiet() *slog.Logger { return slog.New(slog.DiscardHandler) }

// fixedUnit returns a function that returns the same unit for every kind.
func fixedUnit(unit string) func(string) string { return func(string) string { return unit } }

// assignSample returns the assignments of 50 units.
func assignSample(f *assignments.Follower) (out []string) {
	for i := range 50 {
		out = append(out, f.Assign("order", fixedUnit(fmt.Sprint("customer-", i))))
	}

	return out
}

// An experiment assigns variants from its start to its stop. A follower that starts later, such as after a restart,
// assigns the same ones.
func TestStickyAcrossFollowers(t *testing.T) {
	l := logtest.New(t, 3, "experiment")
	first, stop := follow(t, l, quiet())
	if first.Tries("order") || first.Assign("order", fixedUnit("ada")) != "" {
		t.Error("something is assigned before there is an experiment")
	}

	l.Append(t, "experiment", logtest.One("ship", &experimentv1.ExperimentDefined{Plan: plan(nil)}))
	l.Append(t, "experiment", logtest.One("ship", &experimentv1.ExperimentStarted{StartedAt: logtest.At(1)}))
	poll.Until(t, "the start is known", func() bool { return first.Tries("order") })
	before := strings.Join(assignSample(first), " ")
	for _, v := range []string{"ship=v1@customer-", "ship=v2@customer-"} {
		if !strings.Contains(before, v) {
			t.Errorf("no unit has %s: %s", v, before)
		}
	}

	stop()
	second, _ := follow(t, l, quiet())
	if after := strings.Join(assignSample(second), " "); after != before {
		t.Errorf("after a restart units have other variants\n%s\n%s", before, after)
	}
	if second.Tries("customer") || second.Assign("order", fixedUnit("")) != "" {
		t.Error("another type is tried, or an empty unit is assigned")
	}

	l.Append(t, "experiment", logtest.One("ship", &experimentv1.ExperimentStopped{}))
	poll.Until(t, "the end is known", func() bool { return !second.Tries("order") })
}

// Widening an experiment adds units, and does not change the variants of those that already take part.
func TestWidenedWhileItRuns(t *testing.T) {
	l := logtest.New(t, 3, "experiment")
	some := int32(2000)
	l.Append(t, "experiment", logtest.One("ship", &experimentv1.ExperimentDefined{
		Plan: plan(func(p *experimentv1.Plan) { p.Coverage = &some }),
	},
		&experimentv1.ExperimentStarted{StartedAt: logtest.At(1)}))
	f, _ := follow(t, l, quiet())
	count := func(as []string) (n int) {
		for _, a := range as {
			if a != "" {
				n++
			}
		}

		return n
	}
	before := assignSample(f)
	if n := count(before); n == 0 || n == len(before) {
		t.Fatalf("%d of %d units take part, want about a fifth", n, len(before))
	}

	l.Append(t, "experiment", logtest.One("ship", &experimentv1.ExperimentWidened{Coverage: 10_000}))
	poll.Until(t, "everybody takes part", func() bool { return count(assignSample(f)) == len(before) })
	for i, a := range assignSample(f) {
		if before[i] != "" && a != before[i] {
			t.Errorf("%s became %s", before[i], a)
		}
	}
}

// A command belongs to the experiment that was started first. A later one gets only the units that the first does not
// cover. Variant and Assign agree.
func TestOneExperimentPerCommand(t *testing.T) {
	l := logtest.New(t, 3, "experiment")
	half := int32(5000)
	l.Append(t, "experiment",
		logtest.One("late", &experimentv1.ExperimentDefined{Plan: plan(nil)}, &experimentv1.ExperimentStarted{
			StartedAt: logtest.At(9),
		}),
		logtest.One("soon", &experimentv1.ExperimentDefined{
			Plan: plan(func(p *experimentv1.Plan) { p.Coverage = &half }),
		}, &experimentv1.ExperimentStarted{StartedAt: logtest.At(5)}),
		logtest.One("draft", &experimentv1.ExperimentDefined{Plan: plan(nil)}))
	f, _ := follow(t, l, quiet())
	counts := map[string]int{}
	for i := range 400 {
		unit := fmt.Sprint("customer-", i)
		a, ok := wire.ParseAssignment(f.Assign("order", fixedUnit(unit)))
		if !ok || a.Unit != unit {
			t.Fatalf("%s is not assigned: %+v", unit, a)
		}

		counts[a.Experiment]++
		for _, id := range []event.StreamID{"soon", "late"} {
			shown, err := f.Variant(id, unit)
			if err != nil || shown.Assigned != (string(id) == a.Experiment) || shown.Variant != a.Variant {
				t.Fatalf("%s gets %+v, but is shown %+v for %s, %v", unit, a, shown, id, err)
			}
		}
	}

	if counts["soon"] < 150 || counts["late"] < 150 {
		t.Errorf("units are divided as %v", counts)
	}

	for id, want := range map[event.StreamID][]string{"late": {"soon"}, "soon": nil, "draft": nil, "none": nil} {
		if got := f.StartedBefore(id); !slices.Equal(got, want) {
			t.Errorf("%v are ahead of %s, want %v", got, id, want)
		}
	}

	if _, err := f.Variant("none", "ada"); !errors.Is(err, event.ErrNotFound) {
		t.Error(err)
	}
}

// A unit that does not take part is shown the type's default variant, even if the plan's control is another variant.
// The same applies to a unit whose variant is not registered.
func TestUnassignedUnitsGetTheDefault(t *testing.T) {
	l := logtest.New(t, 1, "experiment")
	turned := func(p *experimentv1.Plan) { p.Control, p.Candidate = "v2", "v1" }
	nobody := int32(0)
	l.Append(t, "experiment",
		logtest.One("draft", &experimentv1.ExperimentDefined{Plan: plan(turned)}),
		logtest.One("tiny", &experimentv1.ExperimentDefined{
			Plan: plan(func(p *experimentv1.Plan) { turned(p); p.Coverage = &nobody }),
		},
			&experimentv1.ExperimentStarted{StartedAt: logtest.At(1)}),
		logtest.One("typo", &experimentv1.ExperimentDefined{
			Plan: plan(func(p *experimentv1.Plan) { p.Control, p.Candidate = "v8", "v9" }),
		},
			&experimentv1.ExperimentStarted{StartedAt: logtest.At(2)}))
	f, _ := follow(t, l, quiet())
	for id, want := range map[event.StreamID]string{"draft": "v1", "tiny": "v1", "typo": "v1"} {
		if shown, err := f.Variant(id, "ada"); err != nil || shown.Assigned || shown.Variant != want {
			t.Errorf("%s: got %+v, %v; want v1 without an assignment", id, shown, err)
		}
	}
}

// Assign requests only the kind of unit that the plan uses.
func TestOnlyThePlannedUnitIsRequested(t *testing.T) {
	l := logtest.New(t, 3, "experiment")
	l.Append(t, "experiment", logtest.One("ship", &experimentv1.ExperimentDefined{
		Plan: plan(func(p *experimentv1.Plan) { p.Unit = "stream" }),
	},
		&experimentv1.ExperimentStarted{StartedAt: logtest.At(9)}))
	f, _ := follow(t, l, quiet())
	var requested []string
	got := f.Assign("order", func(kind string) string { requested = append(requested, kind); return "o-1" })
	if fmt.Sprint(requested) != "[stream]" || !strings.HasSuffix(got, "@o-1") {
		t.Errorf("requested %v, got %q", requested, got)
	}
}

// A plan with a variant that is not registered is logged. An experiment with an event that cannot be decoded stops
// assigning, but others continue.
func TestFaultsAreLogged(t *testing.T) {
	l := logtest.New(t, 1, "experiment")
	var mu sync.Mutex
	var b bytes.Buffer
	log := slog.New(slog.NewTextHandler(writer(func(p []byte) (int, error) {
		mu.Lock()
		defer mu.Unlock()
		return b.Write(p)
	}), nil))
	logged := func() string {
		mu.Lock()
		defer mu.Unlock()
		return b.String()
	}
	l.Append(t, "experiment", logtest.One("ship", &experimentv1.ExperimentDefined{
		Plan: plan(func(p *experimentv1.Plan) { p.Candidate = "v9" }),
	},
		&experimentv1.ExperimentStarted{StartedAt: logtest.At(1)}))
	f, _ := follow(t, l, log)
	if !strings.Contains(logged(), "not registered") || !strings.Contains(logged(), "v9") {
		t.Errorf("the unregistered variant is not logged:\n%s", logged())
	}

	l.Append(t, "experiment", logtest.Raw("ship", "cqrsflow.experiment.v1.ExperimentStopped", []byte("\xff\xff")),
		logtest.One("fine", &experimentv1.ExperimentDefined{Plan: plan(nil)}, &experimentv1.ExperimentStarted{
			StartedAt: logtest.At(2),
		}))
	poll.Until(t, "the other one is known", func() bool {
		return strings.HasPrefix(f.Assign("order", fixedUnit("ada")), "fine=")
	})
	if !strings.Contains(logged(), "counts as stopped") {
		t.Errorf("the failure is not logged:\n%s", logged())
	}
}

type writer func([]byte) (int, error)

func (w writer) Write(p []byte) (int, error) { return w(p) }

func TestConfigIsChecked(t *testing.T) {
	if _, err := assignments.New(assignments.Config{}); !errors.Is(err, event.ErrConfig) {
		t.Error(err)
	}
}

func TestStickyExperiments(t *testing.T) {
	l := logtest.New(t, 3, "experiment")
	started := &experimentv1.ExperimentStarted{StartedAt: logtest.At(1)}
	defined := func(unit string) *experimentv1.ExperimentDefined {
		return &experimentv1.ExperimentDefined{Plan: plan(func(p *experimentv1.Plan) { p.Unit = unit })}
	}
	l.Append(t, "experiment",
		logtest.One("customers", defined("customer"), started),
		logtest.One("streams", defined("stream"), started),
		logtest.One("users", defined("user"), started),
		logtest.One("draft", defined("customer")),
		logtest.One("stopped", defined("customer"), started, &experimentv1.ExperimentStopped{}))
	f, _ := follow(t, l, quiet())
	<-f.Loaded()
	for id, want := range map[string]bool{
		"customers": true, "streams": true, "users": false, "draft": false, "stopped": false, "unknown": false,
	} {
		if got := f.IsSticky("order", id); got != want {
			t.Errorf("IsSticky is %t for %s, want %t", got, id, want)
		}
	}

	if f.IsSticky("customer", "customers") {
		t.Error("an experiment is sticky for an aggregate type that it does not test")
	}
}
