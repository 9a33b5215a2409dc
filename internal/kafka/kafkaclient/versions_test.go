package kafkaclient

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestOffsetsHaveTheirTopicWithoutMetadata(t *testing.T) {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders"))
	require.NoError(t, err)
	t.Cleanup(cluster.Close)

	newAdmin := func() *kadm.Client {
		client, err := New(kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.DisableClientMetrics())
		require.NoError(t, err)
		t.Cleanup(client.Close)
		return kadm.NewClient(client)
	}

	var offsets kadm.Offsets
	offsets.AddOffset("orders", 0, 7, -1)
	require.NoError(t, newAdmin().CommitAllOffsets(t.Context(), "group", offsets))

	// An empty response leaves the client's cache in the same state as a request that prunes it.
	cluster.ControlKey(kmsg.Metadata.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		topics := req.(*kmsg.MetadataRequest).Topics
		isByID := len(topics) > 0 && topics[0].Topic == nil
		return req.ResponseKind(), nil, isByID
	})

	fetched, err := newAdmin().FetchOffsets(t.Context(), "group")
	require.NoError(t, err)
	require.NoError(t, fetched.Error())

	got, found := fetched.Lookup("orders", 0)
	require.True(t, found, "the offsets are %v", fetched)
	require.EqualValues(t, 7, got.At)
}
