package reactors

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// The owner can read any prefix of the records, and the operator's process can die after any of them.
func TestAnInterruptedDropOfAllRetriesNothing(t *testing.T) {
	t.Parallel()
	index := newDeadLetterIndex("purchases")
	partition := event.Position{Aggregate: "order"}
	for offset := range int64(3) {
		index.put(pointerTo(&event.Envelope{Stream: "o-1", Version: event.Version(offset + 1), Offset: offset}, false))
	}

	var all []jobs.Job
	index.each(func(ptr pointer, state jobs.State) { all = append(all, index.eventJob(partition, ptr, state)) })
	v := new(Reactor).newView()
	v.indexes[partition] = index

	for _, rec := range v.plan(jobs.Drop, all).records {
		require.NoError(t, index.apply(rec))
		for _, ptr := range index.due(drainLimit) {
			assert.True(t, ptr.Dropped, "after %s, the event at offset %d would be retried", rec.Key, ptr.Offset)
		}
	}

	assert.Len(t, index.due(drainLimit), 3)
}

func TestARequestLeavesAnotherEventAtTheSameOffset(t *testing.T) {
	t.Parallel()
	index := newDeadLetterIndex("purchases")
	partition := event.Position{Aggregate: "order"}
	v := new(Reactor).newView()
	v.indexes[partition] = index
	ptr := pointerTo(&event.Envelope{Stream: "o-1", Version: 1, RecordedTime: time.Unix(1, 0)}, false)
	lost := index.eventJob(partition, ptr, jobs.Dead)
	ptr.recordedTime = time.Unix(2, 0)
	index.put(ptr)

	assert.Empty(t, v.plan(jobs.Drop, []jobs.Job{lost}).records)
	assert.Empty(t, v.plan(jobs.Retry, []jobs.Job{lost}).records)
}
