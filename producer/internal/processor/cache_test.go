package processor

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	orderv2 "github.com/cqrsflow/cqrsflow/examples/shop/order/v2"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/producer/internal/processor/internal/store"
)

// The caches of all open partitions share one budget. Each cache shrinks when another one is opened, and grows when
// another one is closed.
func TestCachesShareABudget(t *testing.T) {
	const size, entries = 1000, 40
	b := &budget{bytes: entries * (size + entryOverhead)}
	fill := func(c *cache) int {
		for i := range 2 * entries {
			c.put(&loadedStream{id: event.StreamKey(fmt.Sprint(i)), bytes: size})
		}

		if c.used != c.order.Len()*(size+entryOverhead) || len(c.entries) != c.order.Len() {
			t.Errorf("%d entries, %d in order, use %d bytes", len(c.entries), c.order.Len(), c.used)
		}

		return c.order.Len()
	}
	first := newCache(b)
	if n := fill(first); n != entries {
		t.Errorf("a single cache keeps %d entries, want %d", n, entries)
	}

	second := newCache(b)
	if n := fill(second) + fill(first); n != entries {
		t.Errorf("two caches keep %d entries, want %d", n, entries)
	}

	if _, ok := first.get("0"); ok {
		t.Error("the oldest entry is still there")
	}

	second.close()
	if n := fill(first); n != entries {
		t.Errorf("the remaining cache keeps %d entries, want %d", n, entries)
	}
}

// newOrderPartition returns a partition of orders with an empty store. It needs no brokers.
func newOrderPartition(t *testing.T) *partition {
	t.Helper()
	pool := store.NewPool(1<<20, time.Hour, quiet)
	t.Cleanup(pool.Close)
	local, err := pool.Open(t.TempDir())
	require.NoError(t, err)

	part := &partition{
		typ:    aggregates.MustTypeOf(order.Aggregate),
		limits: limits{snapshotEvents: 1, inlineBytes: 1 << 10, eventBytes: 1 << 20},
		store:  local,
		cache:  newCache(&budget{bytes: 1 << 20}),
	}
	t.Cleanup(func() { require.NoError(t, part.close()) })
	return part
}

// loadOrder loads the order o-1.
func loadOrder(t *testing.T, part *partition) (stream *loadedStream) {
	t.Helper()
	require.NoError(t, part.store.WithRandomReads(func() (err error) {
		stream, err = part.load("o-1")
		return err
	}))
	return stream
}

// commitOrder commits the next version of the order o-1.
func commitOrder(t *testing.T, part *partition, state *order.State) {
	t.Helper()
	part.begin()
	stream := *loadOrder(t, part)
	stream.State = state
	stream.Version++
	stream.head.Version++
	part.overlay.streams[stream.id] = &stream
	require.NoError(t, part.commit())
}

// A state that has become small must not be read from the entry that it had while it was large.
func TestOnlyLargeStatesAreCached(t *testing.T) {
	part := newOrderPartition(t)
	for _, step := range []struct{ bytes, cached int }{{10, 0}, {2000, 1}, {3000, 1}, {20, 0}} {
		customer := strings.Repeat("a", step.bytes)
		commitOrder(t, part, &order.State{Customer: customer})
		require.Len(t, part.cache.entries, step.cached, "after a state of %d bytes", step.bytes)
		require.Equal(t, customer, loadOrder(t, part).State.(*order.State).GetCustomer())
	}
}

// A snapshot round writes every new stream, so its cost counts for nearly every command of a short stream.
func TestAnInlineStateBecomesASnapshotWithoutDecoding(t *testing.T) {
	part := newOrderPartition(t)
	state := &order.State{Customer: "ann"}
	for range 50 {
		state.Notes = append(state.Notes, &orderv2.Note{Text: "note"})
	}

	commitOrder(t, part, state)
	var rec *kgo.Record
	var allocations float64
	require.NoError(t, part.store.WithOrderedReads(func() (err error) {
		allocations = testing.AllocsPerRun(10, func() { rec, err = part.snapshotRecord("o-1") })
		return err
	}))
	require.Less(t, allocations, float64(len(state.Notes)), "decoding allocates each note")

	want, err := part.typ.Codec.EncodeState(nil, state)
	require.NoError(t, err)
	head, got, status := parseSnapshot(rec, &store.Checkpoint{StateVersion: part.typ.Version})
	require.Equal(t, recordUsable, status)
	require.Equal(t, event.Version(1), head.Version)
	require.Equal(t, want, got)
}
