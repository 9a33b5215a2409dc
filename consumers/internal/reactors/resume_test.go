package reactors

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
)

func TestRestoreOfADroppedEvent(t *testing.T) {
	t.Parallel()
	paid := &event.Envelope{Aggregate: "order", Stream: "o-1", Version: 1, Type: "order.v1.OrderPaid"}
	restored := consumerinfo.RestoredEvent{Log: "order", Original: paid, Restored: paid}
	at := event.Position{Aggregate: "order"}
	credit := consumerinfo.PendingCommand{ID: "credit", Stream: "ada", Count: 1}
	log := consumerinfo.RestoredLog{
		Address:     func(former event.Address) (event.Address, error) { return former, nil },
		PartitionOf: func(event.Address) int32 { return 0 },
	}
	resume := func(pending consumerinfo.Pending) resumption {
		pending.Offsets = []event.Position{{Aggregate: "order", Offset: 1}}
		pending.Dropped = []event.Position{at}
		reactor := consumerinfo.Description{Name: "purchases", Reads: map[string][]string{"order": {paid.Type}}}
		return resumption{Progress: consumerinfo.NewProgress(reactor, pending)}
	}

	t.Run("sends nothing", func(t *testing.T) {
		records := resume(consumerinfo.Pending{}).Records(log, restored)

		require.Len(t, records, 1)
		assert.Equal(t, "purchases-0", string(records[0].Key))
	})

	t.Run("keeps its job", func(t *testing.T) {
		index := newDeadLetterIndex("purchases")
		require.NoError(t, index.apply(resume(consumerinfo.Pending{}).Records(log, restored)[0]))

		var dropped jobs.Job
		index.eachDrop(at, func(job jobs.Job) { dropped = job })
		assert.Equal(t, index.eventJob(at, pointerTo(paid, false), jobs.Dead).ID, dropped.ID)
		assert.Equal(t, "order/o-1", dropped.StreamName())
	})

	t.Run("keeps an undecided command of a late attempt", func(t *testing.T) {
		undecided := consumerinfo.PendingEvent{Event: at, Commands: []consumerinfo.PendingCommand{credit}}

		records := resume(consumerinfo.Pending{Events: []consumerinfo.PendingEvent{undecided}}).Records(log, restored)

		require.Len(t, records, 2)
		index := newDeadLetterIndex("purchases")
		require.NoError(t, index.apply(records[0]))
		ptr, err := parsePointer(0, records[1].Value)
		require.NoError(t, err)
		assert.Equal(t, undecided.Commands, ptr.commands)
		assert.False(t, index.dropped.coversEvent(ptr))
	})

	t.Run("keeps a failed command of a late attempt", func(t *testing.T) {
		failed := consumerinfo.DeadCommand{Event: at, PendingCommand: credit, Aggregate: "customer"}

		records := resume(consumerinfo.Pending{DeadCommands: []consumerinfo.DeadCommand{failed}}).Records(log, restored)

		require.Len(t, records, 2)
		assert.Equal(t, "purchases#order/0@0#credit#ada", string(records[1].Key))
	})
}
