package partitionlog

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Other partitions always have pending transactions, and may have no leader. This must not delay or fail a query about
// one partition.
func TestOtherPartitions(t *testing.T) {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(2, "t"))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	cl, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	adm, offsets := kadm.NewClient(cl), kadm.Offsets{}
	offsets.AddOffset("t", 0, 5, 0)
	offsets.AddOffset("t", 1, 7, 0)
	if err := adm.CommitAllOffsets(t.Context(), "g", offsets); err != nil {
		t.Fatal(err)
	}

	cluster.Fault(kfake.Fault{
		Keys:       []kmsg.Key{kmsg.OffsetFetch},
		Topic:      "t",
		Partitions: []int32{1},
		Err:        kerr.UnstableOffsetCommit,
		Count:      -1,
	},
		kfake.Fault{
			Keys:       []kmsg.Key{kmsg.ListOffsets},
			Topic:      "t",
			Partitions: []int32{1},
			Err:        kerr.UnknownServerError,
			Count:      -1,
		})
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	if at, err := StableOffset(ctx, adm, "g", "t", 0, func(context.Context) error {
		return nil
	}); err != nil || at.At != 5 {
		t.Errorf("the committed offset: got %+v, %v, want 5", at, err)
	}

	if at, err := StableOffset(ctx, adm, "nobody", "t", 0, nil); err != nil || at.At != -1 {
		t.Errorf("unknown group: got %+v, %v, want -1", at, err)
	}

	if ends, err := Ends(ctx, adm, 0, "t"); err != nil || ends["t"] != 0 {
		t.Errorf("the end: got %v, %v, want 0", ends, err)
	}

	if _, err := Ends(ctx, adm, 1, "t"); err == nil {
		t.Error("Ends succeeded for the failing partition")
	}
}
