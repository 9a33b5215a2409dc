package monitor

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/cqrsflow/cqrsflow/consumers/internal/admin"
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
	admin := &admin.Admin{}
	admin.Prefix = "shop"
	monitor := New(admin, nil)
	ends := kadm.ListedOffsets{"shop.order.events": {0: {Offset: 10}, 1: {Offset: 20}}}

	partitions := []operator.FlowPartition{{Partition: 0}, {Partition: 1}}
	list := &operator.ConsumerStatus{Reads: []operator.ConsumerOf{{Aggregate: "order", Lag: 4, Partitions: partitions}}}
	assert.EqualValues(t, 26, monitor.processedBy(list, ends))

	deadline := &operator.ConsumerStatus{Reads: []operator.ConsumerOf{{Aggregate: "order"}}}
	assert.Zero(t, monitor.processedBy(deadline, ends))
}
