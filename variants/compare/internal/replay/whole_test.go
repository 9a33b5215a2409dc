package replay_test

import (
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
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
	"github.com/cqrsflow/cqrsflow/variants/compare/internal/replay"
)

// The tests of package cli compare applications with reactors, deadlines and imports.

func wholly(c *replay.Config) {
	c.Whole = true
	c.App.Logs = []*aggregates.Type{c.Type}
	for name, eventType := range map[string]string{"mails": "order.v1.OrderPaid", "picks": "order.v1.OrderPlaced"} {
		c.App.Consumers = append(c.App.Consumers, consumerinfo.Description{
			Name: name, Kind: consumerinfo.Subscriber, Reads: map[string][]string{order.Name: {eventType}},
		})
	}

	c.Metrics[0].Aggregate = order.Name
}

func TestAWholeComparisonDoesNotDependOnMemory(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 3)
	// Orders of 10 to 19 dollars cannot be paid.
	strict := func(c decidertest.Command, s *orderv1.OrderState) ([]proto.Message, error) {
		if strings.HasPrefix(s.GetTotal().GetAmount(), "1") {
			return nil, event.Reject("too_small", "the order is too small")
		}

		return decideDefault(c, s)
	}
	typ := orders(t, map[string]decide{"strict": strict})
	f.writeHistory(typ, 60)

	strictly := func(c *replay.Config) { c.Candidate = "strict" }
	r := f.run(typ, wholly, strictly)
	assert.Equal(t, r, f.run(typ, wholly, strictly, func(c *replay.Config) { replay.StateBytesForTest(c, 1) }))
	assert.Equal(t, int64(180), r.Commands)
	assert.True(t, r.Deterministic)
	assert.InDelta(t, -2*145, r.Metrics[0].Difference.Value, 1e-6)
	assert.InDelta(t, 1.0/3, r.Metrics[2].Control, 1e-9)
	assert.Equal(t, map[string]int64{"subscriber mails": 20}, r.Whole.Unresponsive)

	final := r.Whole.Streams[0]
	assert.Equal(t, int64(60), final.Count)
	assert.Equal(t, int64(20), final.Differ)
	require.Len(t, final.Examples, 3)
	assert.Equal(t, "order/o-0", final.Examples[0].Stream)
	assert.Equal(t, "o-0-pay", final.Examples[0].Cause.CommandID)

	var page strings.Builder
	require.NoError(t, r.HTML(&page))
	assert.Contains(t, page.String(), "Revenue (paid) in each month")
	assert.Contains(t, page.String(), "The subscriber mails could not respond")

	notReproduced := f.run(typ, wholly, func(c *replay.Config) { c.Control = "strict" }, strictly)
	assert.False(t, notReproduced.Deterministic)
	assert.Equal(t, int64(20), notReproduced.Whole.Streams[0].NotReproduced)
	assert.Zero(t, notReproduced.Whole.Streams[0].Differ)
}

func TestAWholeComparisonRefusesExpiredCommands(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	typ := orders(t, nil)
	day := time.Now().Add(-24 * time.Hour)
	f.at.Store(&day)
	f.serve(typ, func(f liveSystem) {
		f.do("1", "o", place("10.00"))
		f.at.Store(nil)
		f.do("2", "o", &orderv1.PayOrder{})
	})

	client, err := kgo.NewClient(f.kafka...)
	require.NoError(t, err)
	defer client.Close()
	first := kadm.OffsetsFromRecords(kgo.Record{Topic: topics.Commands})
	_, err = kadm.NewClient(client).DeleteRecords(f.context(), first)
	require.NoError(t, err)

	_, err = replay.Run(f.context(), f.config(typ, wholly))
	require.ErrorIs(t, err, event.ErrConfig)
	require.ErrorContains(t, err, "choose a later --from")

	r := f.run(typ, wholly, func(c *replay.Config) { c.From = day.Add(time.Hour) })
	assert.InDelta(t, 12.99, r.Metrics[0].Candidate, 1e-9)
}

// The processor decides a rejected command again, but not one that it has accepted.
func TestARepeatedCommandTakesEffectOnceUnderAVariantThatAcceptsIt(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	lenient := func(c decidertest.Command, _ *orderv1.OrderState) ([]proto.Message, error) {
		c.Body = place("1.00")
		return decideDefault(c, &orderv1.OrderState{})
	}
	typ := orders(t, map[string]decide{"lenient": lenient})
	f.serve(typ, func(f liveSystem) {
		for _, id := range []string{"a", "a", "b"} {
			require.Equal(t, event.Rejected, f.do(id, "unknown", &orderv1.PayOrder{}).Kind)
		}
	})

	r := f.run(typ, wholly, func(c *replay.Config) { c.Candidate = "lenient" })
	assert.Equal(t, int64(3), r.Versions[0].Rejected)
	assert.Equal(t, int64(2), r.Versions[1].Accepted+r.Versions[1].Rejected)
}

func TestAWholeComparisonEndsIfAHandlerDoesNot(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	never := make(chan struct{})
	stuck := func(decidertest.Command, *orderv1.OrderState) ([]proto.Message, error) {
		<-never
		return nil, nil
	}
	typ := orders(t, map[string]decide{"stuck": stuck})
	f.writeHistory(typ, 1)

	_, err := replay.Run(f.context(), f.config(typ, wholly, func(c *replay.Config) {
		c.Candidate = "stuck"
		c.Budget = 50 * time.Millisecond
	}))
	require.ErrorContains(t, err, "--budget")
}
