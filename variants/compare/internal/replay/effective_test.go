package replay_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/variants/compare/internal/replay"
)

func TestImportedHistoryIsSelectedByEffectiveTime(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 2)
	typ := orders(t, nil)
	day := func(d int) time.Time { return time.Date(2010, 12, d, 0, 0, 0, 0, time.UTC) }
	f.serve(typ, func(f liveSystem) {
		send := func(id string, stream event.StreamID, at time.Time, body proto.Message) {
			data, err := proto.Marshal(body)
			require.NoError(t, err)
			command := wire.Command{ID: "once:" + id, Stream: stream, Type: codec.Name(body), Time: at}
			_, err = f.pub.Do(f.context(), command, order.Name, record.Protobuf, data)
			require.NoError(t, err)
		}

		// Each order is placed on its day. On the next day, it is paid, and a second payment is rejected.
		for _, d := range []int{7, 1, 5, 3} {
			stream := event.StreamID(fmt.Sprint("o-", d))
			send("place", stream, day(d), place("11.77"))
			send("place", stream, day(d), place("11.77"))
			send("pay", stream, day(d+1), &orderv1.PayOrder{})
			send("again", stream, day(d+1), &orderv1.PayOrder{})
		}

		f.do("", "today", place("11.77"))
	})

	for name, tc := range map[string]struct {
		from, to                   time.Time
		streams                    int
		commands, differ, repeated int64
	}{
		"all":                       {commands: 13, differ: 4, repeated: 4},
		"from":                      {from: day(6), commands: 6, differ: 2, repeated: 1},
		"to":                        {to: day(2), commands: 1, repeated: 1},
		"between":                   {from: day(4), to: day(5), commands: 2, differ: 1},
		"without a time of its own": {from: day(31), commands: 1},
		"first stream":              {from: day(2), to: day(3), streams: 1, commands: 2, differ: 1},
		"second stream":             {from: day(4), to: day(5), streams: 1, commands: 2, differ: 1},
	} {
		r := f.run(typ, func(c *replay.Config) {
			c.EffectiveFrom, c.EffectiveTo = tc.from, tc.to
			c.Streams = tc.streams
		})
		assert.Equal(t, tc.commands, r.Commands, name)
		assert.Equal(t, tc.commands, r.Determinism.Checked, name)
		assert.Equal(t, tc.differ, r.Differ, name)
		assert.Equal(t, tc.repeated, r.Skipped["repeated"], name)
		assert.True(t, r.Deterministic, name)
	}

	text := tableOf(t, f.run(typ, func(c *replay.Config) { c.EffectiveTo = day(3) }))
	assert.Contains(t, text, ", effective 2010-12-01 00:00:00Z to 2010-12-02 00:00:00Z")
	assert.Contains(t, text, ", effective 2010-12-02T00:00:00Z (command once:pay")

	_, err := replay.Run(f.context(), f.config(typ, func(c *replay.Config) {
		c.EffectiveFrom, c.EffectiveTo = day(3), day(3)
	}))
	assert.ErrorIs(t, err, event.ErrConfig)
}
