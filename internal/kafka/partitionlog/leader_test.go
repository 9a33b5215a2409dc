package partitionlog

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A former leader remains a follower, and Kafka lets followers serve fetches. But a follower learns late that a
// transaction has committed, so a reader that stayed with it would delay the following transactions.
func TestReadersSwitchToTheNewLeader(t *testing.T) {
	// Each function returns a function that reads the record, and that keeps its metadata between calls.
	readers := map[string]func(*testing.T, *kgo.Client, *kgo.Record) func(){
		"checker": func(t *testing.T, client *kgo.Client, rec *kgo.Record) func() {
			t.Helper()
			checker := &Checker{Client: client}
			return func() {
				statuses, err := checker.Check(t.Context(), []Ref{{Topic: rec.Topic, Producer: ProducerOf(rec)}}, nil)
				require.NoError(t, err)
				require.Equal(t, []Status{Committed}, statuses)
			}
		},
		"fetcher": func(t *testing.T, client *kgo.Client, rec *kgo.Record) func() {
			t.Helper()
			f := &fetcher{client: client, topic: rec.Topic, leader: unknownLeader}
			return func() {
				fetched := f.fetch(t.Context(), rec.Offset)
				require.NoError(t, fetched.err)
				require.Equal(t, rec.Offset+1, fetched.next)
			}
		},
	}
	for name, newReader := range readers {
		t.Run(name, func(t *testing.T) {
			const formerLeader, newLeader int32 = 0, 1
			cluster, err := kfake.NewCluster(kfake.NumBrokers(2), kfake.SeedTopics(1, "t"))
			require.NoError(t, err)
			t.Cleanup(cluster.Close)
			require.NoError(t, cluster.MoveTopicPartition("t", 0, formerLeader))

			var last lastFetch
			client := newClient(t, []kgo.Opt{
				kgo.SeedBrokers(cluster.ListenAddrs()...),
				kgo.MetadataMinAge(10 * time.Millisecond),
				kgo.WithHooks(&last),
			})
			rec, err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "t"}).First()
			require.NoError(t, err)

			read := newReader(t, client, rec)
			read()
			require.Equal(t, formerLeader, last.broker.Load(), "the broker that was read before the move")

			require.NoError(t, cluster.MoveTopicPartition("t", 0, newLeader))
			cluster.SetFollowers("t", 0, []int32{formerLeader})
			read()
			require.Equal(t, newLeader, last.broker.Load(), "the broker that was read after the move")
		})
	}
}

// lastFetch is a hook that records which broker has responded to the latest fetch.
type lastFetch struct{ broker atomic.Int32 }

// OnBrokerRead implements kgo.HookBrokerRead.
func (l *lastFetch) OnBrokerRead(broker kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if key == kmsg.Fetch.Int16() {
		l.broker.Store(broker.NodeID)
	}
}
