package replay_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/decider/decidertest"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/variants/compare/internal/replay"
)

// The report counts the differences, has examples of them, and has the effect on the metrics. It does not depend on
// how many states fit into memory, or on how many partitions are replayed in parallel.
func TestTwoVersionsOfThePrice(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 3)
	typ := orders(t, nil)
	f.writeHistory(typ, 60)
	for name, change := range map[string]func(*replay.Config){
		"as it is":    func(*replay.Config) {},
		"one by one":  func(c *replay.Config) { c.Workers = 1 },
		"no memory":   func(c *replay.Config) { replay.StateBytesForTest(c, 1) },
		"its own way": func(c *replay.Config) { c.Diverge = true },
		"own way, no memory": func(c *replay.Config) {
			c.Diverge = true
			replay.StateBytesForTest(c, 1)
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := f.run(typ, change)
			if r.Control != "v1" || r.Candidate != "v2" || r.Commands != 180 || r.Agree != 150 || r.Differ != 30 ||
				r.Range.Streams != 60 {
				t.Errorf("got the report %+v, want v1 and v2 to differ in 30 of 180 commands of 60 streams", r)
			}

			if !r.Deterministic || r.Determinism.Checked != 180 || r.Determinism.Differ != 0 {
				t.Errorf("determinism %+v", r.Determinism)
			}
			if len(r.Differences) != 1 {
				t.Fatalf("differences %+v", r.Differences)
			}

			d := r.Differences[0]
			if d.Kind != replay.KindEvents || d.Command != "order.v1.PayOrder" || d.Count != 30 ||
				d.Share != 30.0/180 || len(d.Examples) != 3 {
				t.Errorf("difference %+v", d)
			}

			if data := string(d.Examples[0].Candidate.Events[0].Data); !strings.Contains(data,
				`"shipping":{"amount":"2.99"`) {
				t.Errorf("example %s", data)
			}

			for i, want := range []struct {
				name               string
				control, candidate float64
			}{{"revenue", 1470, 1470 + 30*2.99}, {"orders", 60, 60}, {"rejection_rate", 1.0 / 3, 1.0 / 3}} {
				m := r.Metrics[i]
				if m.Name != want.name || math.Abs(m.Control-want.control) > 1e-6 ||
					math.Abs(m.Candidate-want.candidate) > 1e-6 || m.Streams != 60 || m.Note != "" {
					t.Errorf("metric %+v, want %+v", m, want)
				}
			}

			revenue := r.Metrics[0]
			// Half of the streams pay 2.99 more. That is 1.495 on average, ± t(59)·s/√60 = 2.001·1.5076/7.746.
			if low, high := revenue.Difference.Low, revenue.Difference.High; math.Abs(low-66.33) > 0.01 ||
				math.Abs(high-113.07) > 0.01 {
				t.Errorf("revenue differs by %v to %v", low, high)
			}

			if revenue.Relative == nil || math.Abs(revenue.Relative.Value-89.7/1470) > 1e-9 {
				t.Errorf("relative %+v", revenue.Relative)
			}

			if s := r.Speed; s == nil || s.Samples != 180 || s.Note != "" || s.Control.P50Ns <= 0 ||
				s.Control.Allocations < 1 || !(s.Ratio.Low <= s.Ratio.Value && s.Ratio.Value <= s.Ratio.High) {
				t.Errorf("speed %+v", s)
			}
		})
	}
}

// After the default variant has changed, the older commands were decided by the previous default. Config.Served names
// that variant.
func TestAfterAPromotion(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	f.writeHistory(orders(t, nil), 20)
	typ, err := aggregates.TypeOf(order.Aggregate.With(decider.DefaultVariant(order.V2)))
	if err != nil {
		t.Fatal(err)
	}

	r := f.run(typ)
	var text strings.Builder
	if err := r.Table(&text); err != nil || r.Control != "v2" || r.Deterministic ||
		!strings.Contains(text.String(), "name it with --served") {
		t.Errorf("deterministic %v\n%s", r.Deterministic, text.String())
	}

	r = f.run(typ, func(c *replay.Config) { c.Served = order.V1 })
	if r.Control != "v1" || r.Candidate != "v2" || !r.Deterministic || r.Determinism.Checked != 60 || r.Differ != 15 {
		t.Errorf("got the report %+v, want a deterministic control v1, 60 checked decisions and 15 differences", r)
	}

	r = f.run(typ, func(c *replay.Config) { c.Served, c.Control = order.V1, order.V2 })
	if !r.Deterministic || r.Determinism.Checked != 0 || r.Candidate != "v1" {
		t.Errorf("got the report %+v, want the candidate v1 and no checked decisions", r)
	}
}

// With Diverge, the control's state differs from the live one after an experiment's variant has decided. That does
// not make it nondeterministic.
func TestDivergeAfterAnExperiment(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	typ := orders(t, map[string]decide{
		"strict": onPay(func(decidertest.Command, *orderv1.OrderState) ([]proto.Message, error) {
			return nil, event.Reject("closed", "we are closed")
		}),
	})
	f.serve(typ, func(f liveSystem) {
		for _, id := range []event.StreamID{"o-1", "o-2"} {
			f.do("", string(id), place("30.00"))
			c := event.Command{Stream: id, Type: "order.v1.PayOrder"}
			if id == "o-1" {
				c.Variant = "trial=strict@ann"
			}

			if o, err := f.pub.Do(f.context(), c, order.Name, record.Protobuf, nil); err != nil ||
				(o.Kind == event.Rejected) != (id == "o-1") {
				t.Fatal(o, err)
			}

			f.do("", string(id), &orderv1.ShipOrder{}) // the first was not paid
		}
	})
	for name, tc := range map[string]struct {
		change  func(*replay.Config)
		checked int64
	}{
		"live":    {func(*replay.Config) {}, 5},
		"diverge": {func(c *replay.Config) { c.Diverge = true }, 4},
		"no memory": {func(c *replay.Config) {
			c.Diverge = true
			replay.StateBytesForTest(c, 1)
		}, 4},
	} {
		if r := f.run(typ, tc.change); !r.Deterministic || r.Commands != 6 || r.Determinism.Checked != tc.checked {
			t.Errorf("%s: deterministic %v, %d commands, %+v", name, r.Deterministic, r.Commands, r.Determinism)
		}
	}
}

// From and To select commands by the time of their decision; earlier events are still folded. Streams selects the
// same streams each time.
func TestPartOfHistory(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 2)
	typ := orders(t, nil)
	var noon, evening time.Time
	f.serve(typ, func(f liveSystem) {
		hour := func(h int) time.Time {
			at := time.Date(1997, 1, 1, h, 0, 0, 0, time.UTC)
			f.at.Store(&at)
			return at
		}
		hour(8)
		for i := range 20 {
			f.do("", fmt.Sprint("o-", i), place("11.77"))
		}

		noon = hour(12)
		for i := range 20 {
			f.do("", fmt.Sprint("o-", i), &orderv1.PayOrder{})
		}

		evening = hour(18)
		for i := range 20 {
			f.do("", fmt.Sprint("o-", i), &orderv1.ShipOrder{})
		}
	})
	for name, tc := range map[string]struct {
		from, to         time.Time
		commands, differ int64
	}{
		"all":     {commands: 60, differ: 20},
		"from":    {from: noon, commands: 40, differ: 20},
		"to":      {to: noon, commands: 20},
		"between": {from: noon, to: evening, commands: 20, differ: 20},
		"after":   {from: evening.Add(time.Microsecond)},
	} {
		t.Run(name, func(t *testing.T) {
			r := f.run(typ, func(c *replay.Config) { c.From, c.To = tc.from, tc.to })
			if r.Commands != tc.commands || r.Differ != tc.differ || !r.Deterministic || r.Range.Covered != 1 {
				t.Errorf("%d commands, %d differ, deterministic %v, %+v",
					r.Commands, r.Differ, r.Deterministic, r.Range)
			}
		})
	}

	var drawn [2][]string
	for i := range drawn {
		r := f.run(typ, func(c *replay.Config) { c.Streams, c.Examples = 7, 20 })
		if r.Commands != 21 || r.Range.Streams != 7 || r.Differ != 7 || !r.Deterministic {
			t.Errorf("%d commands of %d streams, %d differ", r.Commands, r.Range.Streams, r.Differ)
		}

		for _, e := range r.Differences[0].Examples {
			drawn[i] = append(drawn[i], string(e.Stream))
		}
	}

	if !slices.Equal(drawn[0], drawn[1]) {
		t.Errorf("drawn %v, then %v", drawn[0], drawn[1])
	}
}

// Commands that the processor completed without a decision are skipped and counted.
func TestUndecidedCommandsAreSkipped(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	typ := orders(t, nil)
	f.serve(typ, func(f liveSystem) {
		f.do("place", "o-1", place("11.77"))
		f.do("place", "o-1", place("11.77")) // a repeat
		f.do("", "o-1", &orderv1.AddLine{})  // invalid
		c := event.Command{Stream: "o-1", Type: "order.v1.PayOrder", ExpectedVersion: new(event.Version(7))}
		if o, err := f.pub.Do(f.context(), c, order.Name, record.Protobuf, nil); err != nil ||
			o.Kind != event.Conflict {
			t.Fatal(o, err)
		}

		f.do("", "o-1", &orderv1.CancelOrder{})
		f.do("", "o-1", &orderv1.CancelOrder{}) // nothing to do
	})
	r := f.run(typ)
	if want := map[string]int64{
		"repeated": 1,
		"invalid":  1,
		"conflict": 1,
	}; r.Commands != 3 || !maps.Equal(r.Skipped, want) || !r.Deterministic {
		t.Errorf("%d commands, skipped %v, deterministic %v", r.Commands, r.Skipped, r.Deterministic)
	}
}

// If commands have expired but their events have not, the states are still correct. The report shows how much is
// missing.
func TestExpiredCommands(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	typ := orders(t, nil)
	f.writeHistory(typ, 10)
	cl, err := kgo.NewClient(f.kafka...)
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	if _, err := kadm.NewClient(cl).DeleteRecords(f.context(),
		kadm.OffsetsFromRecords(kgo.Record{Topic: topics.Commands, Offset: 12})); err != nil {
		t.Fatal(err)
	}

	r := f.run(typ) // 3 commands per order: all of the first four orders, and the first one of the fifth, are gone
	if r.Commands != 17 || !r.Deterministic || r.Range.Expired != 9 || r.Range.Covered != 11.0/20 ||
		r.Range.Since == nil {
		t.Errorf("%d commands, %+v, deterministic %v", r.Commands, r.Range, r.Deterministic)
	}

	var text strings.Builder
	if err := r.Table(&text); err != nil ||
		!strings.Contains(text.String(),
			"Only 55.00 % of the commands that led to events in the range still exist; 9 have expired") {
		t.Error(text.String())
	}
}

// A comparison adds no records, consumer groups or topics, so it can run beside production.
func TestComparisonOnlyReads(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 2)
	typ := orders(t, nil)
	f.writeHistory(typ, 5)
	cl, err := kgo.NewClient(f.kafka...)
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	adm := kadm.NewClient(cl)
	look := func() (out []string) {
		ends, err := adm.ListEndOffsets(f.context())
		if err != nil {
			t.Fatal(err)
		}

		ends.Each(func(o kadm.ListedOffset) { out = append(out, fmt.Sprint(o.Topic, o.Partition, o.Offset)) })
		groups, err := adm.ListGroups(f.context())
		if err != nil {
			t.Fatal(err)
		}

		out = append(out, groups.Groups()...)
		slices.Sort(out)
		return out
	}
	before := look()
	f.run(typ, func(c *replay.Config) { c.Streams = 3 })
	if after := look(); !slices.Equal(before, after) {
		t.Errorf("before %v, after %v", before, after)
	}
}

func TestBadConfig(t *testing.T) {
	typ := orders(t, nil)
	kafka := []kgo.Opt{kgo.SeedBrokers("127.0.0.1:1")}
	for want, change := range map[string]func(*replay.Config){
		`order has no variant "v9"; it has v1, v2`: func(c *replay.Config) { c.Candidate = "v9" },
		"is empty: From must be before To":         func(c *replay.Config) { c.From = time.Now(); c.To = c.From },
		"Streams is -1":                            func(c *replay.Config) { c.Streams = -1 },
		"Budget is 1ns":                            func(c *replay.Config) { c.Budget = 1 },
		"Examples is 101":                          func(c *replay.Config) { c.Examples = 101 },
		"Kafka and Type are required":              func(c *replay.Config) { c.Kafka = nil },
	} {
		cfg := replay.Config{Kafka: kafka, Type: typ}
		change(&cfg)
		if _, err := replay.Run(context.Background(), cfg); !errors.Is(err, event.ErrConfig) ||
			!strings.Contains(err.Error(), want) {
			t.Errorf("want %q, got %v", want, err)
		}
	}
}
