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

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/decider/decidertest"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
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
			assert.Equal(t, "v1", r.Control)
			assert.Equal(t, "v2", r.Candidate)
			assert.Equal(t, int64(180), r.Commands)
			assert.Equal(t, int64(150), r.Agree)
			assert.Equal(t, int64(30), r.Differ)
			assert.Equal(t, int64(60), r.Range.Streams)

			assert.True(t, r.Deterministic)
			assert.Equal(t, int64(180), r.Determinism.Checked)
			assert.Zero(t, r.Determinism.Differ)
			if len(r.Differences) != 1 {
				t.Fatalf("differences %+v", r.Differences)
			}

			d := r.Differences[0]
			assert.Equal(t, replay.KindEvents, d.Kind)
			assert.Equal(t, "order.v1.PayOrder", d.Command)
			assert.Equal(t, int64(30), d.Count)
			assert.Equal(t, 30.0/180, d.Share)
			require.Len(t, d.Examples, 3)

			if data := string(d.Examples[0].Candidate.Events[0].Data); !strings.Contains(data,
				`"shipping":{"amount":"2.99"`) {
				t.Errorf("example %s", data)
			}

			for i, want := range []struct {
				name               string
				control, candidate float64
			}{{"revenue", 1470, 1470 + 30*2.99}, {"orders", 60, 60}, {"rejection_rate", 1.0 / 3, 1.0 / 3}} {
				m := r.Metrics[i]
				assert.Equal(t, want.name, m.Name)
				assert.InDelta(t, want.control, m.Control, 1e-6, want.name)
				assert.InDelta(t, want.candidate, m.Candidate, 1e-6, want.name)
				assert.Equal(t, int64(60), m.Streams, want.name)
				assert.Empty(t, m.Note, want.name)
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

			s := r.Speed
			require.NotNil(t, s)
			assert.Equal(t, 180, s.Samples)
			assert.Empty(t, s.Note)
			assert.Positive(t, s.Control.P50Ns)
			assert.GreaterOrEqual(t, s.Control.Allocations, 1.0)
			assert.LessOrEqual(t, s.Ratio.Low, s.Ratio.Value)
			assert.LessOrEqual(t, s.Ratio.Value, s.Ratio.High)
		})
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
			c := wire.Command{Stream: id, Type: "order.v1.PayOrder"}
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
		r := f.run(typ, tc.change)
		assert.True(t, r.Deterministic, name)
		assert.Equal(t, int64(6), r.Commands, name)
		assert.Equal(t, tc.checked, r.Determinism.Checked, name)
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
			assert.Equal(t, tc.commands, r.Commands)
			assert.Equal(t, tc.differ, r.Differ)
			assert.True(t, r.Deterministic)
			assert.Equal(t, 1.0, r.Range.Covered)
		})
	}

	var drawn [2][]string
	for i := range drawn {
		r := f.run(typ, func(c *replay.Config) { c.Streams, c.Examples = 7, 20 })
		assert.Equal(t, int64(21), r.Commands)
		assert.Equal(t, int64(7), r.Range.Streams)
		assert.Equal(t, int64(7), r.Differ)
		assert.True(t, r.Deterministic)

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
		c := wire.Command{Stream: "o-1", Type: "order.v1.PayOrder", ExpectedVersion: new(event.Version(7))}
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
	assert.Equal(t, int64(17), r.Commands)
	assert.True(t, r.Deterministic)
	assert.Equal(t, int64(9), r.Range.Expired)
	assert.Equal(t, 11.0/20, r.Range.Covered)
	assert.NotNil(t, r.Range.Since)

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
