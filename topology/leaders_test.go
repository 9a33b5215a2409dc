package topology

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The metadata names a leader before that broker has created the partition, for longer than the client retries.
func TestApplyWaitsUntilLeadersServe(t *testing.T) {
	const refusals = 5
	topics := TopicsOf("", "order")
	for _, topic := range []string{topics.Snapshots, topics.Events} {
		t.Run(topic, func(t *testing.T) {
			cluster, err := kfake.NewCluster(kfake.NumBrokers(1))
			require.NoError(t, err)
			defer cluster.Close()
			client, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.RequestRetries(0))
			require.NoError(t, err)
			defer client.Close()

			slowLeader := cluster.Fault(kfake.Fault{
				Keys:  []kmsg.Key{kmsg.ListOffsets},
				Topic: topic,
				Err:   kerr.NotLeaderForPartition,
				Count: refusals,
			})
			apply(t, New(client, singleBroker, []string{"order"}))
			assert.EqualValues(t, refusals, slowLeader.Hits())
		})
	}
}
