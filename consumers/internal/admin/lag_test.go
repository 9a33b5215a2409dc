package admin

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
)

// A record counts as lag, but the marker that ends a transaction does not.
func TestTransactionMarkersDoNotCountAsLag(t *testing.T) {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "t"))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.TransactionalID("x"))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := client.BeginTransaction(); err != nil {
		t.Fatal(err)
	}

	if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "t"}).FirstErr(); err != nil {
		t.Fatal(err)
	}

	if err := client.EndTransaction(t.Context(), kgo.TryCommit); err != nil {
		t.Fatal(err)
	}

	var lags lagCounter
	for next, want := range []int64{2, 0} { // the record is at 0, the marker at 1
		at := groupPartition{topic: "t", group: string(rune('a' + next))}
		if got := lags.count(t.Context(), client, at, int64(next), 2); got != want {
			t.Errorf("the lag at offset %d is %d, want %d", next, got, want)
		}
	}
}
