package partitionlog_test

import (
	"context"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
)

func TestExistingLeavesOutMissingRecords(t *testing.T) {
	const topic = "events"
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, topic))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()

	opts := []kgo.Opt{kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.DisableClientMetrics()}
	client, err := kgo.NewClient(opts...)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()

	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	for range 4 {
		if err := client.ProduceSync(ctx, &kgo.Record{Topic: topic}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}

	admin := kadm.NewClient(client)
	var before kadm.Offsets
	before.AddOffset(topic, 0, 2, -1)
	if _, err := admin.DeleteRecords(ctx, before); err != nil {
		t.Fatal(err)
	}

	// The offsets 0 and 1 were deleted, and the log has not reached 4 and 9.
	existing, err := partitionlog.Existing(ctx, admin, opts, topic, 0, []int64{0, 1, 2, 3, 4, 9})
	if err != nil {
		t.Fatal(err)
	}

	if got, want := slices.Sorted(maps.Keys(existing)), []int64{2, 3}; !slices.Equal(got, want) {
		t.Errorf("got the offsets %v, want %v", got, want)
	}
}
