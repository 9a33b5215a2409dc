package monitor

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cqrsflow/cqrsflow/internal/kafka/consumerstate"
	"github.com/cqrsflow/cqrsflow/internal/operator"
)

func TestFollowedStores(t *testing.T) {
	partitions := []operator.FlowPartition{{Partition: 0, Owner: "a"}, {Partition: 1, Owner: "a"}}
	followers := map[string][]consumerstate.ColdStore{
		"a": nil,
		"b": {{Aggregate: "customer", Partition: 0, Lag: 5}, {Aggregate: "order", Partition: 1, Lag: 7}},
	}
	want := []operator.FollowedStore{{Partition: 0, Process: "b", Warm: true}, {Partition: 1, Process: "b", Lag: 7}}
	assert.Equal(t, want, followedStores("order", partitions, followers))
}

func TestProcessedBy(t *testing.T) {
	partitions := []operator.FlowPartition{{Partition: 0, End: 10, Lag: 4}, {Partition: 1, End: 20}}
	list := &operator.ConsumerStatus{Reads: []operator.ConsumerOf{{Aggregate: "order", Lag: 4, Partitions: partitions}}}
	assert.EqualValues(t, 26, processedBy(list))

	deadline := &operator.ConsumerStatus{Reads: []operator.ConsumerOf{{Aggregate: "order"}}}
	assert.Zero(t, processedBy(deadline))
}
