package replay_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/decider/decidertest"
	"github.com/cqrsflow/cqrsflow/event"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/variants/compare/internal/replay"
)

func ignoring(fields ...string) func(*replay.Config) {
	return func(c *replay.Config) { c.Ignore = fields }
}

func diverging(c *replay.Config) { c.Diverge = true }

// namingLines returns a decide function that calls next, and fills a field that the recorded events lack: the name of
// each line of a new order.
func namingLines(name func() string, next decide) decide {
	return func(c decidertest.Command, s *orderv1.OrderState) ([]proto.Message, error) {
		events, err := next(c, s)
		for _, e := range events {
			if placed, ok := e.(*orderv1.OrderPlaced); ok {
				for _, line := range placed.Lines {
					line.Name = name()
				}
			}
		}

		return events, err
	}
}

func disc() string { return "disc" }

func TestIgnoredFields(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 2)
	typ := orders(t, map[string]decide{
		"named":         namingLines(disc, decideDefault),
		"named_and_fee": namingLines(disc, withShipping),
		"reads_name": namingLines(disc, onPay(
			func(c decidertest.Command, s *orderv1.OrderState) ([]proto.Message, error) {
				if s.Lines[0].Name != "" {
					return nil, event.Reject("named", "the line has a name")
				}

				return decideDefault(c, s)
			})),
	})
	f.writeHistory(typ, 20) // 15 of these orders are small enough for the fee

	t.Run("only the other differences remain", func(t *testing.T) {
		assert.Equal(t, int64(35), f.run(typ, candidateOf("named_and_fee")).Differ)
		for _, diverge := range []bool{false, true} {
			r := f.run(typ, candidateOf("named_and_fee"), ignoring("lines.name", "shipping"),
				func(c *replay.Config) { c.Diverge = diverge })
			assert.Equal(t, int64(45), r.Agree)
			assert.Equal(t, int64(15), r.Differ, "the fee also changes the total")
			assert.Equal(t, int64(20), r.Ignored.Commands)
			require.Len(t, r.Differences, 1)
			assert.Equal(t, "order.v1.PayOrder", r.Differences[0].Command)
		}
	})

	t.Run("a name applies to all event types or to one, and not to metrics", func(t *testing.T) {
		r := f.run(typ, ignoring("total", "shipping", "OrderPaid.shipping"))
		assert.Equal(t,
			[]string{"order.v1.OrderPaid.shipping", "order.v1.OrderPaid.total", "order.v1.OrderPlaced.total"},
			r.Ignored.Fields)
		assert.Zero(t, r.Differ)
		assert.InDelta(t, 15*2.99, r.Metrics[0].Difference.Value, 1e-6)
		assert.Equal(t, int64(15), f.run(typ, ignoring("OrderPlaced.total", "shipping")).Differ)
	})

	t.Run("each form of the report says what was ignored", func(t *testing.T) {
		r := f.run(typ, candidateOf("named"), ignoring("lines.name"))
		r.Judge(replay.Thresholds{Diff: new(0.0)})
		assert.True(t, r.Verdict.Passed)

		const want = "Ignored: order.v1.OrderPlaced.lines.name. 20 commands differ only in ignored fields"
		var table, page strings.Builder
		require.NoError(t, r.Table(&table))
		assert.Contains(t, table.String(), want)
		require.NoError(t, r.HTML(&page))
		assert.Contains(t, page.String(), want)
		encoded, err := json.Marshal(r)
		require.NoError(t, err)
		assert.Contains(t, string(encoded),
			`"ignored":{"fields":["order.v1.OrderPlaced.lines.name"],"commands":20,"live":0}`)
	})

	t.Run("with Diverge, the state keeps an ignored field", func(t *testing.T) {
		assert.Zero(t, f.run(typ, candidateOf("reads_name"), ignoring("lines.name")).Differ)
		r := f.run(typ, candidateOf("reads_name"), ignoring("lines.name"), diverging)
		assert.Equal(t, int64(40), r.Differ, "both payments of each order")
	})

	t.Run("the control may fill a field that the recorded events lack", func(t *testing.T) {
		newer := ordersWithDefault(t, namingLines(disc, decideDefault))
		assert.False(t, f.run(newer).Deterministic)

		r := f.run(newer, ignoring("lines.name"))
		assert.True(t, r.Deterministic)
		assert.Equal(t, int64(60), r.Determinism.Checked)
		assert.Equal(t, int64(20), r.Ignored.Live)
		var table strings.Builder
		require.NoError(t, r.Table(&table))
		assert.Contains(t, table.String(), "except that 20 differ in ignored fields")

		r = f.run(newer, ignoring("lines.name"), diverging)
		assert.True(t, r.Deterministic)
		assert.Equal(t, int64(20), r.Determinism.Checked, "later decisions are made on a state that was not live")
	})

	t.Run("the control must repeat the other recorded fields", func(t *testing.T) {
		r := f.run(ordersWithDefault(t, withShipping), ignoring("shipping"))
		assert.Equal(t, int64(15), r.Determinism.Differ)
	})

	t.Run("an ignored field must be deterministic", func(t *testing.T) {
		var calls atomic.Int64
		impure := namingLines(func() string { return fmt.Sprint(calls.Add(1)) }, decideDefault)
		r := f.run(ordersWithDefault(t, impure), ignoring("lines.name"))
		assert.False(t, r.Deterministic)
		assert.Equal(t, int64(20), r.Versions[0].Nondeterministic)
	})
}

// The error lists the fields of the message in which the name goes wrong.
func TestIgnoringAnUnknownField(t *testing.T) {
	const (
		ofAllEvents = "choose from LineAdded.line, LineAdded.order_total, LineAdded.added_at, LineRemoved.sku, "
		ofMoney     = "choose from OrderPaid.shipping.amount, OrderPaid.shipping.currency"
	)
	for name, want := range map[string]string{
		"":                   ofAllEvents,
		"fee":                ofAllEvents,
		"OrderPaid":          ofAllEvents,
		"PayOrder.total":     ofAllEvents,
		"OrderShipped.total": "choose from OrderShipped.shipped_at",
		"shipping.":          ofMoney,
		"shipping.cents":     ofMoney,
		"shipping.amount.x":  ofMoney,
		"lines.0.name":       "choose from OrderPlaced.lines.sku, ",
	} {
		_, err := replay.Run(t.Context(), replay.Config{
			Kafka:  []kgo.Opt{kgo.SeedBrokers("127.0.0.1:1")},
			Type:   orders(t, nil),
			Ignore: []string{"shipping", name},
		})
		assert.ErrorIs(t, err, event.ErrConfig, name)
		assert.ErrorContains(t, err, want, name)
	}
}
