package domain_test

import (
	"errors"
	"flag"
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"
	"pgregory.net/rapid"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/decider/decidertest"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	experimentv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/experiment/v1"
	"github.com/cqrsflow/cqrsflow/variants/experiments/internal/domain"
)

var update = flag.Bool("update", false, "write golden files")

type command = decidertest.Command

var epoch = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// at returns the time n hours after epoch.
func at(n int) *timestamppb.Timestamp {
	return timestamppb.New(epoch.Add(time.Duration(n) * time.Hour))
}

// cmd returns a command that is recorded n hours after epoch. Its own time is an hour earlier.
func cmd(n int, body proto.Message) command {
	return command{
		CommandInfo: decider.CommandInfo{Stream: "shipping", Time: at(n - 1).AsTime(), RecordedTime: at(n).AsTime()},
		Body:        body,
	}
}

// plan returns a valid plan, modified by change.
func plan(change func(*experimentv1.Plan)) *experimentv1.Plan {
	p := &experimentv1.Plan{
		Hypothesis: "it pays", Aggregate: "order", Unit: "customer", Control: "v1", Candidate: "v2",
		Primary: &experimentv1.Metric{
			Name:  "revenue",
			Kind:  "mean",
			Event: "order.v1.OrderPaid",
			Field: "total.amount",
		},
		Guardrails: []*experimentv1.Metric{{Name: "complaints", Kind: "mean", Lower: true}},
	}
	if change != nil {
		change(p)
	}

	return p
}

func define(p *experimentv1.Plan) *experimentv1.DefineExperiment {
	return &experimentv1.DefineExperiment{Plan: p}
}

func given(t *testing.T, events ...proto.Message) *decidertest.Scenario[*experimentv1.ExperimentState] {
	t.Helper()
	return decidertest.Given(t, domain.Aggregate, events...)
}

// An experiment is defined, started and stopped, in this order and once.
func TestLife(t *testing.T) {
	start := &experimentv1.StartExperiment{}
	stop := &experimentv1.StopExperiment{Reason: "enough"}
	nothing := given(t)
	for _, c := range []proto.Message{
		start, stop, &experimentv1.WidenExperiment{Coverage: 100},
		&experimentv1.RecordOutcome{Unit: "ada", Metric: "complaints"},
	} {
		nothing.WhenCommand(cmd(1, c)).ThenRejected(domain.CodeNotFound)
	}

	first := plan(func(p *experimentv1.Plan) { p.Unit = "user" })
	defined := nothing.WhenCommand(cmd(0, define(first))).Then(&experimentv1.ExperimentDefined{
		Plan:      first,
		DefinedAt: at(0),
	}).
		WhenCommand(cmd(1, define(plan(nil)))).Then(&experimentv1.ExperimentDefined{Plan: plan(nil), DefinedAt: at(1)})
	defined.WhenCommand(cmd(2, stop)).ThenRejected(domain.CodeNotRunning)

	running := defined.WhenCommand(cmd(2, start)).Then(&experimentv1.ExperimentStarted{StartedAt: at(2)})
	stopped := running.WhenCommand(cmd(3, stop)).Then(&experimentv1.ExperimentStopped{
		Reason:    "enough",
		StoppedAt: at(3),
	})
	stopped.WhenCommand(cmd(4, stop)).ThenRejected(domain.CodeNotRunning)
	stopped.ThenState(&experimentv1.ExperimentState{
		Status:     experimentv1.ExperimentStatus_EXPERIMENT_STATUS_STOPPED,
		Plan:       plan(nil),
		DefinedAt:  at(1),
		StartedAt:  at(2),
		StoppedAt:  at(3),
		StopReason: "enough",
	})
	for _, s := range []*decidertest.Scenario[*experimentv1.ExperimentState]{running, stopped} {
		s.WhenCommand(cmd(5, start)).ThenRejected(domain.CodeStarted)
		s.WhenCommand(cmd(5, define(first))).ThenRejected(domain.CodeStarted)
	}
}

// EndExperiment stops an experiment once, and never before the planned time.
func TestPlannedEnd(t *testing.T) {
	start := &experimentv1.StartExperiment{}
	end := &experimentv1.EndExperiment{}
	given(t).WhenCommand(cmd(9, end)).Then()

	planned := plan(func(p *experimentv1.Plan) { p.EndsAt = at(5) })
	defined := given(t, &experimentv1.ExperimentDefined{Plan: planned})
	defined.WhenCommand(cmd(5, end)).Then()
	defined.WhenCommand(cmd(5, start)).ThenRejected(domain.CodePlanInvalid)

	running := defined.WhenCommand(cmd(1, start)).Then(&experimentv1.ExperimentStarted{StartedAt: at(1)})
	running.WhenCommand(cmd(4, end)).Then()
	stopped := running.WhenCommand(cmd(5, end)).
		Then(&experimentv1.ExperimentStopped{Reason: "The planned end was reached.", StoppedAt: at(5)})
	stopped.WhenCommand(cmd(6, end)).Then()

	withoutEnd := given(t, &experimentv1.ExperimentDefined{Plan: plan(nil)}, &experimentv1.ExperimentStarted{})
	withoutEnd.WhenCommand(cmd(9, end)).Then()
}

// While the experiment runs, its coverage can only grow, so no unit loses the variant that it has seen.
func TestCoverageOnlyGrows(t *testing.T) {
	widen := func(to int32) *experimentv1.WidenExperiment { return &experimentv1.WidenExperiment{Coverage: to} }
	covers := func(n int32) *experimentv1.Plan { return plan(func(p *experimentv1.Plan) { p.Coverage = &n }) }
	defined := given(t, &experimentv1.ExperimentDefined{Plan: covers(100), DefinedAt: at(1)})
	defined.WhenCommand(cmd(2, widen(1000))).ThenRejected(domain.CodeNotRunning)
	running := defined.WhenCommand(cmd(2, &experimentv1.StartExperiment{})).
		Then(&experimentv1.ExperimentStarted{StartedAt: at(2)})
	for _, n := range []int32{1, 100} {
		running.WhenCommand(cmd(3, widen(n))).ThenRejected(domain.CodeNotWider)
	}

	wide := running.WhenCommand(cmd(3, widen(1000))).Then(&experimentv1.ExperimentWidened{Coverage: 1000})
	wide.ThenState(&experimentv1.ExperimentState{
		Status:    experimentv1.ExperimentStatus_EXPERIMENT_STATUS_RUNNING,
		Plan:      covers(1000),
		DefinedAt: at(1),
		StartedAt: at(2),
	})
	wide.WhenCommand(cmd(4, widen(1000))).ThenRejected(domain.CodeNotWider)
	wide.WhenCommand(cmd(4, widen(domain.Parts))).Then(&experimentv1.ExperimentWidened{Coverage: domain.Parts})

	everybody := given(t, &experimentv1.ExperimentDefined{Plan: plan(nil)}, &experimentv1.ExperimentStarted{})
	everybody.WhenCommand(cmd(3, widen(domain.Parts))).ThenRejected(domain.CodeNotWider)
}

// Outcomes are accepted after the start, even after the stop, but only for the plan's metrics that have no event.
func TestOutcomes(t *testing.T) {
	posted := &experimentv1.RecordOutcome{Unit: "ada", Metric: "complaints", Value: 2}
	recorded := &experimentv1.OutcomeRecorded{Unit: "ada", Metric: "complaints", Value: 2}
	defined := given(t, &experimentv1.ExperimentDefined{Plan: plan(nil)})
	defined.WhenCommand(cmd(1, posted)).ThenRejected(domain.CodeNotRunning)
	running := given(t, &experimentv1.ExperimentDefined{Plan: plan(nil)}, &experimentv1.ExperimentStarted{})
	running.WhenCommand(cmd(1, posted)).Then(recorded)
	// An outcome cannot be posted for a metric that is measured from events.
	running.WhenCommand(cmd(1, &experimentv1.RecordOutcome{
		Unit:   "ada",
		Metric: "revenue",
		Value:  70,
	})).ThenRejected(domain.CodeMetricUnknown)
	running.WhenCommand(cmd(1, &experimentv1.RecordOutcome{
		Unit:   "ada",
		Metric: "smiles",
		Value:  70,
	})).ThenRejected(domain.CodeMetricUnknown)
	running.WhenCommand(cmd(1, recorded)).ThenFails(event.ErrUnknownType)
	given(t, &experimentv1.ExperimentDefined{Plan: plan(nil)}, &experimentv1.ExperimentStarted{},
		&experimentv1.ExperimentStopped{}).WhenCommand(cmd(1, posted)).Then(recorded)
}

// A plan that cannot be evaluated is rejected before it runs. Each case breaks one rule.
func TestInvalidPlansAreRejected(t *testing.T) {
	for want, change := range map[string]func(*experimentv1.Plan){
		"compare two different variants": func(p *experimentv1.Plan) { p.Candidate = "v1" },
		"two metrics are called":         func(p *experimentv1.Plan) { p.Guardrails[0].Name = "revenue" },
		"has a cap": func(p *experimentv1.Plan) {
			p.Primary.Kind = "conversion"
			p.Primary.Cap = new(100.0)
		},
		"which has passed":   func(p *experimentv1.Plan) { p.EndsAt = at(1) },
		"but event is empty": func(p *experimentv1.Plan) { p.Primary.Event = "" },
	} {
		_, err := decidertest.Decide(domain.Aggregate, cmd(1, define(plan(change))), domain.Aggregate.Fold())
		if r, ok := errors.AsType[*event.Rejection](err); !ok || r.Code != domain.CodePlanInvalid ||
			!strings.Contains(r.Message, want) {
			t.Errorf("want %q, got %v", want, err)
		}
	}
}

// The decider satisfies the laws of all deciders. An experiment starts at most once, and its plan does not change after
// that.
func TestLaws(t *testing.T) {
	happened := map[string]int{}
	rapid.Check(t, func(t *rapid.T) {
		var life []command
		if rapid.Bool().Draw(t, "begins running") { // Random commands rarely reach a state that can be widened.
			partial := plan(func(p *experimentv1.Plan) { p.Coverage = new(int32(1)) })
			life = append(life, cmd(0, define(partial)), cmd(1, &experimentv1.StartExperiment{}))
		}

		for range rapid.IntRange(1, 20).Draw(t, "commands") {
			life = append(life, cmd(len(life), rapid.SampledFrom([]proto.Message{
				define(plan(nil)),
				define(plan(func(p *experimentv1.Plan) { p.Coverage = new(int32(100)) })),
				&experimentv1.WidenExperiment{Coverage: rapid.Int32Range(1, domain.Parts).Draw(t, "coverage")},
				&experimentv1.StartExperiment{},
				&experimentv1.StopExperiment{},
				define(plan(func(p *experimentv1.Plan) { p.EndsAt = at(8) })),
				&experimentv1.EndExperiment{},
				&experimentv1.RecordOutcome{Unit: "ada", Metric: "complaints", Value: 1},
			}).Draw(t, "command")))
		}

		started := false
		for _, e := range decidertest.Laws(t, domain.Aggregate, life...) {
			happened[string(e.ProtoReflect().Descriptor().FullName())]++
			switch e.(type) {
			case *experimentv1.ExperimentStarted, *experimentv1.ExperimentDefined:
				if started {
					t.Fatalf("%T after the start", e)
				}

				_, started = e.(*experimentv1.ExperimentStarted)
			}
		}
	})

	if testing.Short() { // rapid generates a fifth of the histories, which may not cover every case
		return
	}

	for _, typ := range aggregates.MustTypeOf(domain.Aggregate).Events {
		if happened[typ] == 0 {
			t.Errorf("%s never happened, so the generator does not cover it; %v", typ, happened)
		}
	}
}

func TestGoldenFolds(t *testing.T) {
	whole := []proto.Message{
		&experimentv1.ExperimentDefined{Plan: plan(nil), DefinedAt: at(1)},
		&experimentv1.ExperimentStarted{StartedAt: at(2)},
		&experimentv1.OutcomeRecorded{Unit: "ada", Metric: "complaints", Value: 1},
		&experimentv1.ExperimentStopped{Reason: "enough", StoppedAt: at(3)},
	}
	decidertest.GoldenFolds(t, "testdata/folds.json", *update, domain.Aggregate, map[string][]proto.Message{
		"whole": whole,
		"wider": append(whole[:2:2], &experimentv1.ExperimentWidened{Coverage: 5000}),
		"empty": {
			&experimentv1.ExperimentDefined{},
			&experimentv1.ExperimentStarted{},
			&experimentv1.OutcomeRecorded{},
			&experimentv1.ExperimentStopped{},
		},
	})
}

// Every registered command and event is tested here, and the attributes have the status.
func TestExhaustive(t *testing.T) {
	spec := aggregates.MustTypeOf(domain.Aggregate)
	if len(spec.Commands) != 6 || len(spec.Events) != 5 {
		t.Errorf("there are new commands or events; test them here: %v %v", spec.Commands, spec.Events)
	}

	for n, want := range []string{"", "defined", "running", "stopped"} {
		s := &experimentv1.ExperimentState{Status: experimentv1.ExperimentStatus(n)}
		if got := spec.Attributes(s); fmt.Sprint(got) != fmt.Sprintf("map[status:%s]", want) {
			t.Errorf("the attributes of status %d are %v", n, got)
		}
	}
}
