package runner_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// A consumer of selected types, such as a subscriber, leaves an event of an unknown type to the next release.
func TestUnknownTypeStopsAConsumerOfSelectedTypes(t *testing.T) {
	t.Parallel()
	const newType = "order.v9.Unheard"
	log := logtest.New(t, 1, "order")
	log.Append(t, "order", logtest.Raw("o-1", newType, []byte("x")))
	sink := newMemorySink()
	cfg := config(t, log, sink)
	cfg.Wants = map[string][]string{"order": {"order.v1.OrderPaid"}}
	cfg.Filter = func(e *event.Envelope) bool { return e.Type != newType }
	old, stop := start(t, cfg)
	poll.Until(t, "the old release waits", func() bool {
		partitions := old.Status().Partitions
		return len(partitions) == 1 && partitions[0].State == runner.Stopped
	})
	stop()

	order := *cfg.Aggregates["order"]
	order.Events = append(slices.Clone(order.Events), newType)
	cfg.Aggregates = map[string]*aggregates.Type{"order": &order}
	cfg.Wants = map[string][]string{"order": {newType}}
	cfg.Filter = nil
	cfg.Raw = true // the test has no schema for the type
	start(t, cfg)
	poll.Until(t, "the new release gets the event", func() bool { return sink.count() == 1 })
}

func TestNewLogIsReadFromItsStart(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 1, "order")
	log.Append(t, "order", orders(0, 2)...)
	sink := newMemorySink()
	cfg := config(t, log, sink)
	cfg.Once = true
	cfg.FromEnd = true
	cfg.NewLogs = []string{"order"}
	r, _ := start(t, cfg)
	awaitReady(t, r)
	require.Equal(t, 4, sink.count(), "the events from before the start")
}

func TestUnknownFieldStopsAConsumer(t *testing.T) {
	t.Parallel()
	newField := protowire.AppendVarint(protowire.AppendTag(nil, 77, protowire.VarintType), 90)
	log := logtest.New(t, 1, "order")
	log.Append(t, "order", append(orders(0, 1), logtest.Raw("o-1", "order.v1.OrderPaid", newField))...)
	sink := newMemorySink()
	r, _ := start(t, config(t, log, sink))
	awaitStates(t, r, runner.Stopped)

	status := r.Status().Partitions[0]
	require.Contains(t, status.Reason, "field 77 of order.v1.OrderPaid")
	require.Zero(t, status.DeadLetteredStreams)
	require.Equal(t, 2, sink.count(), "only the earlier events are applied")
}
