package reactors

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestHavePassed(t *testing.T) {
	partition := topicPartition{"events", 0}
	assigned := map[string][]int32{"events": {0}}
	failed := map[topicPartition]int64{partition: 7}

	var owned assignments
	assert.False(t, owned.havePassed(nil), "before the group is joined")

	owned.expect(nil)
	assert.True(t, owned.havePassed(failed), "while another member owns the partition")

	owned.expect(assigned)
	assert.False(t, owned.havePassed(nil), "while the partition is being restored")

	owned.add([]*assignment{{topicPartition: partition, next: 5}})
	assert.True(t, owned.havePassed(nil), "when the partition has been restored")

	owned.advance(map[topicPartition]int64{partition: 6})
	assert.False(t, owned.havePassed(failed), "before the failed record")

	owned.advance(failed)
	assert.True(t, owned.havePassed(failed), "after the failed record")

	owned.remove(assigned)
	owned.expect(assigned)
	owned.remove(assigned)
	assert.True(t, owned.havePassed(failed), "when the partition was revoked before it had been restored")
}
