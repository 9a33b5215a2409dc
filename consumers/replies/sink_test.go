package replies

import (
	"context"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

func TestRepliesFitIntoATopicWithALowSizeLimit(t *testing.T) {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "replies"),
		kfake.BrokerConfigs(map[string]string{"message.max.bytes": "2000"}))
	require.NoError(t, err)
	defer cluster.Close()
	seeds := kgo.SeedBrokers(cluster.ListenAddrs()...)
	replies := &writer{kafka: []kgo.Opt{seeds}, topic: "replies"}
	defer replies.close()
	batch := &readmodel.Batch{}
	want := map[string]string{}
	for i := range 50 {
		id := strconv.Itoa(i)
		batch.Outcomes = append(batch.Outcomes, wire.Outcome{CommandID: id, Kind: event.Rejected, Message: "no"})
		want[id] = "no"
	}

	batch.Outcomes[7].Message = strings.Repeat("long ", 400)
	want["7"] = ""
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()

	require.NoError(t, replies.write(ctx, batch))

	reader, err := kgo.NewClient(seeds, kgo.ConsumeTopics("replies"))
	require.NoError(t, err)
	defer reader.Close()
	got := map[string]string{}
	for len(got) < len(want) && ctx.Err() == nil {
		for _, rec := range reader.PollFetches(ctx).Records() {
			reply, err := record.ParseReply(rec)
			require.NoError(t, err)
			got[reply.CommandID] = reply.Message
		}
	}

	require.Equal(t, want, got)
}
