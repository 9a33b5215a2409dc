package monitor

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cqrsflow/cqrsflow/internal/http/api/pipelineapi"
	"github.com/cqrsflow/cqrsflow/internal/kafka/consumerstate"
)

func TestFollowedStores(t *testing.T) {
	partitions := []pipelineapi.FlowPartition{{Partition: 0, Owner: "a"}, {Partition: 1, Owner: "a"}}
	followers := map[string][]consumerstate.ColdStore{
		"a": nil,
		"b": {{Aggregate: "customer", Partition: 0, Lag: 5}, {Aggregate: "order", Partition: 1, Lag: 7}},
	}
	want := []pipelineapi.FollowedStore{{Partition: 0, Process: "b", Warm: true}, {Partition: 1, Process: "b", Lag: 7}}
	assert.Equal(t, want, followedStores("order", partitions, followers))
}
