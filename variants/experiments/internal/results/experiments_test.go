//go:build integration || full

package results_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"testing"

	"github.com/stretchr/testify/assert"
	"gonum.org/v1/gonum/stat"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/consumers/enginetest"
	"github.com/cqrsflow/cqrsflow/event"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/internal/testkit/shoptest"
	experimentv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/experiment/v1"
	typev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/type/v1"
	"github.com/cqrsflow/cqrsflow/variants/experiments/internal/domain"
	"github.com/cqrsflow/cqrsflow/variants/experiments/internal/experiment"
	"github.com/cqrsflow/cqrsflow/variants/experiments/internal/results"
)

func TestMain(m *testing.M) { pgtest.Main(m) }

// fixture is a log of orders and experiments, and a database with their read model.
type fixture struct {
	t     *testing.T
	log   *logtest.Log
	store *enginetest.Store
	query results.Reader
}

func projection(t *testing.T) readmodel.Projection {
	return results.Projection(aggregates.MustTypeOf(domain.Aggregate), "order")
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	store := enginetest.OpenStore(t, pgtest.URL(t), projection(t).Model)
	return &fixture{t, logtest.New(t, 3, "experiment", "order"), store, results.NewReader(store.Pool())}
}

// follow runs the projection until it has read the whole log.
func (f *fixture) follow() {
	f.t.Helper()
	r, err := enginetest.NewRunner(f.store, projection(f.t), 1, enginetest.RunnerConfig{
		Client: f.log.Client(),
		Aggregates: map[string]*aggregates.Type{
			"experiment": aggregates.MustTypeOf(domain.Aggregate),
			"order":      shoptest.Order,
		},
		Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		f.t.Fatal(err)
	}

	ctx, cancel := context.WithCancel(context.Background())
	end := make(chan error, 1)
	go func() { end <- r.Run(ctx) }()
	poll.Until(f.t, "the projection is ready", func() bool { ok, _ := r.Ready(); return ok })
	cancel()
	if err := <-end; err != nil {
		f.t.Error(err)
	}
}

func (f *fixture) results(id string) *experiment.Report {
	f.t.Helper()
	r, err := f.query.Results(f.t.Context(), event.StreamID(id))
	if err != nil {
		f.t.Fatal(err)
	}

	return r
}

// startExperiment defines and starts an experiment that assigns orders by customer.
func (f *fixture) startExperiment(id string) {
	p := &experimentv1.Plan{
		Aggregate: "order", Unit: "customer", Control: "v1", Candidate: "v2",
		Primary: &experimentv1.Metric{
			Name:  "revenue",
			Kind:  "mean",
			Event: "order.v1.OrderPaid",
			Field: "total.amount",
		},
		Guardrails: []*experimentv1.Metric{
			{Name: "buyers", Kind: "conversion", Event: "order.v1.OrderPaid"},
			{Name: "complaints", Kind: "mean", Lower: true},
		},
	}
	f.log.Append(f.t, "experiment",
		logtest.One(id, &experimentv1.ExperimentDefined{Plan: p}, &experimentv1.ExperimentStarted{
			StartedAt: logtest.At(0),
		}))
}

// placeOrders places one order per unit, in a single transaction. The units alternate between the variants. amount
// returns how much is paid, or "" if the order is not paid.
func (f *fixture) placeOrders(id string, units int, amount func(unit int, variant string) string) {
	f.t.Helper()
	var commands []logtest.Command
	for i := range units {
		unit := fmt.Sprint("customer-", i)
		variant := []string{"v1", "v2"}[i%2]
		as := wire.Assignment{Experiment: id, Variant: variant, Unit: unit}.String()
		order := fmt.Sprint(id, "-order-", i)
		commands = append(commands, logtest.Command{
			Stream:  order,
			Variant: as,
			Events:  []proto.Message{&orderv1.OrderPlaced{Customer: unit, Total: usd("20.00")}},
		})
		if a := amount(i, variant); a != "" {
			commands = append(commands, logtest.Command{
				Stream:  order,
				Variant: as,
				Events:  []proto.Message{&orderv1.OrderPaid{Customer: unit, Total: usd(a), Units: 2}},
			})
		}
	}

	f.log.Append(f.t, "order", commands...)
}

func usd(amount string) *typev1.Money { return &typev1.Money{Amount: amount, Currency: "USD"} }

// The events of both variants are added up exactly for each unit, and judged. Units without the event count as zero.
func TestResults(t *testing.T) {
	f := newFixture(t)
	f.startExperiment("ship")
	var values [2][]float64
	f.placeOrders("ship", 400, func(i int, variant string) string {
		if i%8 < 2 {
			values[i%2] = append(values[i%2], 0)
			return "" // placed, and not paid
		}

		cents := 910 + 110*(i%3) + 1000*(i%2)
		values[i%2] = append(values[i%2], float64(cents)/100)
		return fmt.Sprintf("%d.%02d", cents/100, cents%100)
	})
	f.follow()
	r := f.results("ship")
	if r.Verdict != experiment.Better || r.Control != 200 || r.Candidate != 200 || r.Crossed != 0 {
		t.Errorf("%s, %d and %d seen, %d crossed: %v", r.Verdict, r.Control, r.Candidate, r.Crossed, r.Reasons)
	}

	for i, got := range []experiment.Sample{r.Metrics[0].Control, r.Metrics[0].Candidate} {
		mean, variance := stat.MeanVariance(values[i], nil)
		if got.Units != 200 || got.Measured != 150 || !near(got.Mean, mean) || !near(got.Variance, variance) {
			t.Errorf("revenue is %+v, want a mean of %v and a variance of %v", got, mean, variance)
		}
	}

	if got := r.Metrics[1].Control; got.Mean != 0.75 || !near(got.Variance, 0.75*0.25*200/199) {
		t.Errorf("buyers are %+v, want 75 %%", got)
	}

	if _, err := f.query.Results(t.Context(), "none"); !errors.Is(err, event.ErrNotFound) {
		t.Error(err)
	}
}

func near(a, b float64) bool { return math.Abs(a-b) < 1e-9 }

// Units that were seen in both variants, or in a third variant, are counted separately and are not measured.
func TestCrossedUnits(t *testing.T) {
	f := newFixture(t)
	f.startExperiment("ship")
	f.placeOrders("ship", 400, func(i int, _ string) string { return []string{"9.10", "10.20", "11.30"}[i%3] })
	var again []logtest.Command
	for i := range 12 {
		variant := []string{"v1", "v2", "v3"}[i%3]
		again = append(again, logtest.Command{
			Stream:  fmt.Sprint("again-", i),
			Variant: fmt.Sprintf("ship=%s@customer-%d", variant, i),
			Events:  []proto.Message{&orderv1.OrderPlaced{Total: usd("1.00")}},
		})
	}

	f.log.Append(t, "order", again...)
	f.follow()
	// Of every six customers, the first two return to their variant.
	if r := f.results("ship"); r.Crossed != 8 || r.Control+r.Candidate != 392 || r.Verdict != experiment.Blocked ||
		r.Reasons[0].Code != experiment.Crossover {
		t.Errorf("%d crossed, %d and %d seen, %s: %v", r.Crossed, r.Control, r.Candidate, r.Verdict, r.Reasons)
	}
}

// Posted outcomes are added up for units that were seen in events.
func TestPostedOutcomes(t *testing.T) {
	f := newFixture(t)
	f.startExperiment("ship")
	f.placeOrders("ship", 400, func(int, string) string { return "" })
	var posts []proto.Message
	for i := range 400 {
		for range 1 + 3*(i%2) {
			posts = append(posts, &experimentv1.OutcomeRecorded{
				Unit:   fmt.Sprint("customer-", i),
				Metric: "complaints",
				Value:  float64(i % 3),
			})
		}
	}

	posts = append(posts, &experimentv1.OutcomeRecorded{Unit: "stranger", Metric: "complaints", Value: 1e9})
	f.log.Append(t, "experiment", logtest.One("ship", posts...))
	f.follow()
	r := f.results("ship")
	if m := r.Metrics[2]; r.Verdict != experiment.Worse || !near(m.Control.Mean, 1) || !near(m.Candidate.Mean, 3.98) {
		t.Errorf("got %s (%v) and the metric %+v; want worse, with the means 1 and 3.98", r.Verdict, r.Reasons, m)
	}
}

// Numbers that are too large to add up, which older versions recorded, block the verdict, but not the response.
func TestEnormousOutcomes(t *testing.T) {
	f := newFixture(t)
	f.startExperiment("ship")
	f.placeOrders("ship", 400, func(int, string) string { return "" })
	f.log.Append(t, "experiment", logtest.One("ship", &experimentv1.OutcomeRecorded{
		Unit:   "customer-0",
		Metric: "complaints",
		Value:  1e80,
	},
		&experimentv1.OutcomeRecorded{
			Unit:   "customer-1",
			Metric: "complaints",
			Value:  math.MaxFloat64,
		}, &experimentv1.OutcomeRecorded{Unit: "customer-1", Metric: "complaints", Value: math.MaxFloat64}))
	f.follow()
	r := f.results("ship")
	if m := r.Metrics[2]; r.Verdict != experiment.Blocked || r.Reasons[0].Code != experiment.ValueTooLarge ||
		m.Control.Capped != 1 || m.Control.Mean != experiment.MaxValue/200 {
		t.Errorf("got %s (%v) and the metric %+v; want blocked by a value that is too large", r.Verdict, r.Reasons, m)
	}

	if _, err := json.Marshal(r); err != nil {
		t.Error(err)
	}
}

// One very large order hides a real difference, unless the plan has a cap.
func TestCapLimitsOutliers(t *testing.T) {
	f := newFixture(t)
	for id, limit := range map[string]*float64{"plain": nil, "capped": new(49.5)} {
		revenue := &experimentv1.Metric{
			Name: "revenue", Kind: "mean", Event: "order.v1.OrderPaid", Field: "total.amount", Cap: limit,
		}
		plan := &experimentv1.Plan{
			Aggregate: "order", Unit: "customer", Control: "v1", Candidate: "v2", Primary: revenue,
		}
		started := &experimentv1.ExperimentStarted{StartedAt: logtest.At(0)}
		f.log.Append(t, "experiment", logtest.One(id, &experimentv1.ExperimentDefined{Plan: plan}, started))
		f.placeOrders(id, 400, func(i int, _ string) string {
			switch i {
			case 0:
				return "3000.00"
			case 1:
				return "-3000.00"
			}

			return fmt.Sprint(10 + i%5 + 5*(i%2))
		})
	}

	f.follow()
	assert.Equal(t, experiment.Undecided, f.results("plain").Verdict)

	capped := f.results("capped")
	assert.Equal(t, experiment.Better, capped.Verdict)
	revenue := capped.Metrics[0]
	assert.Equal(t, int64(1), revenue.Control.Capped)
	assert.Equal(t, int64(1), revenue.Candidate.Negative)
	assert.InDelta(t, 12+(49.5-10)/200, revenue.Control.Mean, 1e-9)
	assert.InDelta(t, 17+(-49.5-16)/200, revenue.Candidate.Mean, 1e-9)
}

// Assignments without a valid experiment or unit are ignored, so a forged header cannot make the projection fail.
func TestInvalidAssignmentsAreIgnored(t *testing.T) {
	f := newFixture(t)
	f.startExperiment("ship")
	var commands []logtest.Command
	for i, v := range []string{"ship/1=v1@ada", "ship=v1", "ship=v1@no body", "=v1@ada", "nonsense"} {
		commands = append(commands, logtest.Command{
			Stream:  fmt.Sprint("odd-", i),
			Variant: v,
			Events:  []proto.Message{&orderv1.OrderPaid{Total: usd("1.00")}},
		})
	}

	commands = append(commands, logtest.Command{
		Stream:  "other",
		Variant: "elsewhere=v1@ada",
		Events:  []proto.Message{&orderv1.OrderPaid{Total: usd("not a number")}},
	})
	f.log.Append(t, "order", commands...)
	f.follow()
	if r := f.results("ship"); r.Control+r.Candidate+r.Crossed != 0 {
		t.Errorf("%d, %d and %d units were seen", r.Control, r.Candidate, r.Crossed)
	}

	list, err := f.query.List(t.Context(), "running", "", 10)
	if err != nil || len(list.Items) != 1 || list.Items[0].ID != "ship" || list.Items[0].Version != 2 {
		t.Errorf("got the list %+v, %v; want only version 2 of ship", list, err)
	}
}
