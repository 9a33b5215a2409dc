package reactors

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The owner can read any prefix of the records, and the operator's process can die after any of them.
func TestAnInterruptedDropOfAllRetriesNothing(t *testing.T) {
	t.Parallel()
	index := newDeadLetterIndex("purchases")
	index.put(failedPointer("o-1", 0, 1, errors.New("never"), 1))
	index.put(blockedPointer("o-1", 1, 2, 0))
	index.put(blockedPointer("o-1", 2, 3, 0))
	records, _, err := requestDropAll(blockedStream{index: index, queue: *index.queues["o-1"]})
	require.NoError(t, err)

	for _, rec := range records {
		require.NoError(t, index.apply(rec))
		for _, ptr := range index.due(drainLimit) {
			assert.True(t, ptr.Dropped, "after %s, the event at offset %d would be retried", rec.Key, ptr.Offset)
		}
	}

	assert.Len(t, index.due(drainLimit), 3)
}
