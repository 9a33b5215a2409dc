package runner_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// With requests for each topic, a read model of many aggregate types could never switch within its timeout.
func TestEndsListsAllTopicsTogether(t *testing.T) {
	t.Parallel()
	const partitions, topics = 3, 4
	log := logtest.New(t, partitions, "order", "customer")
	requests := log.Cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.ListOffsets}, Count: -1, Observe: true})
	cfg := runner.Config{
		Aggregates: logtest.Types(t, "order", "customer"),
		Sources:    []readmodel.Source{readmodel.Events, readmodel.Outcomes},
	}

	ends, err := cfg.Ends(t.Context(), kadm.NewClient(log.Admin))
	require.NoError(t, err)
	assert.Len(t, ends, partitions*topics)
	assert.EqualValues(t, 2, requests.Hits(), "one request for the starts, and one for the ends")
}

// The metrics omit an unknown lag. A lag of 0 would claim that the partition has caught up.
func TestTheLagOfAPartitionWithoutAnEndIsUnknown(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 2, "order")
	r, _ := start(t, config(t, log, newMemorySink()))
	hasLags := func(first, second int64) func() bool {
		return func() bool {
			partitions := r.Status().Partitions
			return len(partitions) == 2 && partitions[0].Lag == first && partitions[1].Lag == second
		}
	}
	awaitReady(t, r)

	fault := log.Cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.ListOffsets}, Partitions: []int32{1}, Count: -1})
	poll.Until(t, "only the lag of partition 1 is unknown", hasLags(0, -1))

	fault.Remove()
	poll.Until(t, "it is known again", hasLags(0, 0))
}
