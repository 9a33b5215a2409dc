package consumerstate

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/topology"
)

// A broker that fails between two requests would leave the pauses without the new identity.
func TestLossOfDatabaseIsRecordedInOneRequest(t *testing.T) {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, topology.ConsumersTopic("shop")))
	require.NoError(t, err)
	defer cluster.Close()
	options := []kgo.Opt{kgo.SeedBrokers(cluster.ListenAddrs()...)}
	client, err := kgo.NewClient(options...)
	require.NoError(t, err)
	defer client.Close()

	writes := cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Count: -1, Observe: true})
	topic := New(client, options, "shop")
	pauses := AfterLoss(nil, []string{"emails", "payouts"}, "PostgreSQL was lost")
	require.NoError(t, topic.RecordDatabase(t.Context(), &State{}, Database{ID: "new"}, pauses))
	assert.EqualValues(t, 1, writes.Hits())

	state, err := topic.Read(t.Context())
	require.NoError(t, err)
	assert.Equal(t, "new", state.Database.ID)
	assert.Equal(t, pauses, state.Pauses)
}
