package processor

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// While a transaction waits for a frozen broker, the worker loses a partition, is assigned it again, and restores it.
// The abort of that transaction must not stop fetching it.
func TestAbortLeavesAReassignedPartitionAlone(t *testing.T) {
	cl, err := kgo.NewClient()
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	tp, w := topicPartition{"commands", 1}, &worker{}
	w.mu.owned = map[topicPartition]*ownedPartition{tp: {tp: tp, state: serving}}
	w.restoreAgain(t.Context(), cl, &ownedPartition{tp: tp, state: serving})
	if paused := cl.PauseFetchPartitions(nil); len(paused) > 0 {
		t.Errorf("%v is paused, and no restore will resume it", paused)
	}
}
