package runner

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

// The next commit includes the offsets of a failed commit, unless newer offsets were marked. It also includes the
// topics that were marked in the meantime.
func TestOffsetsOfAFailedCommitAreCommittedLater(t *testing.T) {
	t.Parallel()
	var c commits
	c.mark(readmodel.Partition{Topic: "order.events", Number: 0}, 5)
	c.mark(readmodel.Partition{Topic: "order.events", Number: 1}, 6)
	sent := c.mu.dirty
	c.mu.dirty = nil
	c.mark(readmodel.Partition{Topic: "order.events", Number: 1}, 8)
	c.mark(readmodel.Partition{Topic: "customer.events", Number: 0}, 2)
	c.restore(sent)
	at := func(offset int64) kgo.EpochOffset { return kgo.EpochOffset{Epoch: -1, Offset: offset} }
	want := map[string]map[int32]kgo.EpochOffset{"order.events": {0: at(5), 1: at(8)}, "customer.events": {0: at(2)}}
	if diff := cmp.Diff(want, c.mu.dirty); diff != "" {
		t.Errorf("mismatch (-want +got):\n%s", diff)
	}
}
