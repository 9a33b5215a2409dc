package partitionlog

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/event"
)

// Read returns the same records as the Kafka client's consumer: committed records of all codecs, with their headers,
// nulls and times, and no records of aborted transactions.
func TestReadMatchesTheClient(t *testing.T) {
	cluster, opts := startCluster(t)
	r := rand.New(rand.NewPCG(1, 2))
	text := func(n int) []byte {
		n = r.IntN(n+2) - 2
		if n < 0 {
			return nil // a null
		}

		return []byte(strings.Repeat("abc", n))
	}
	for i, codec := range []kgo.CompressionCodec{
		kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression(),
		kgo.Lz4Compression(), kgo.ZstdCompression(),
	} {
		for _, transactional := range []bool{false, true} {
			with := append(opts, kgo.ProducerBatchCompression(codec), kgo.RecordPartitioner(kgo.ManualPartitioner()))
			if transactional {
				with = append(with, kgo.TransactionalID(fmt.Sprint(i)))
			}

			cl, err := kgo.NewClient(with...)
			if err != nil {
				t.Fatal(err)
			}
			defer cl.Close()
			for round := range 4 {
				if transactional {
					if err := cl.BeginTransaction(); err != nil {
						t.Fatal(err)
					}
				}

				for range 50 {
					rec := &kgo.Record{Topic: "t", Key: text(9), Value: text(2000)}
					for h := range r.IntN(4) {
						rec.Headers = append(rec.Headers, kgo.RecordHeader{
							Key:   strings.Repeat("h", h*r.IntN(2)),
							Value: text(5),
						})
					}

					cl.Produce(t.Context(), rec, nil)
				}

				if err := cl.Flush(t.Context()); err != nil {
					t.Fatal(err)
				}

				if transactional {
					if err := cl.EndTransaction(t.Context(), kgo.TransactionEndTry(round%2 == 0)); err != nil {
						t.Fatal(err)
					}
				}
			}
		}
	}

	show := func(r *kgo.Record) string {
		return fmt.Sprintf("%d %v %v %q %q %q %v", r.Offset, r.Timestamp.UnixMilli(), r.Attrs.IsTransactional(),
			r.Key, r.Value, r.Headers, r.Key == nil)
	}
	end := cluster.PartitionInfo("t", 0).HighWatermark
	cl, err := kgo.NewClient(append(opts, kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords(),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"t": {0: kgo.NewOffset().At(0)}}))...)
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	var want, got []string
	for last := int64(0); last < end-1; {
		fetches := cl.PollFetches(t.Context())
		if err := fetches.Err(); err != nil {
			t.Fatal(err)
		}

		fetches.EachRecord(func(r *kgo.Record) {
			last = r.Offset
			if !r.Attrs.IsControl() {
				want = append(want, show(r))
			}
		})
	}

	read := func(from, to int64) (out []string) {
		t.Helper()
		span := Span{Topic: "t", From: from, To: to}
		err := Read(t.Context(), newClient(t, opts), span, nil, func(r *kgo.Record) error {
			out = append(out, show(r))
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}

		return out
	}
	got = read(0, end)
	if len(want) != 5*(4+2)*50 || !cmp.Equal(want, got) {
		t.Fatalf("%d records, want %d: %s", len(got), len(want), cmp.Diff(want, got))
	}

	got = read(77, 123)
	if !cmp.Equal(want[77:123], got) { // both are inside a batch
		t.Errorf("a part: %s", cmp.Diff(want[77:123], got))
	}

	if err := cluster.DeleteRecords("t", 0, 77); err != nil {
		t.Fatal(err)
	}

	got = read(0, 123)
	if !cmp.Equal(want[77:123], got) {
		t.Errorf("after retention: %s", cmp.Diff(want[77:123], got))
	}

	err = Read(t.Context(), newClient(t, opts), Span{Topic: "t", From: end + 10, To: end + 20}, nil, nil)
	if !errors.Is(err, event.ErrUnavailable) {
		t.Errorf("records that do not exist: got %v, want ErrUnavailable", err)
	}
}

// Read waits for an open transaction, and returns its records once it commits. While it waits, Read calls stuck.
func TestReadWaitsForTransactions(t *testing.T) {
	cluster, opts := startCluster(t)
	cl, err := kgo.NewClient(append(opts, kgo.TransactionalID("t"), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	if err := cl.BeginTransaction(); err != nil {
		t.Fatal(err)
	}

	if err := cl.ProduceSync(t.Context(), kgo.StringRecord("a"), kgo.StringRecord("b")).FirstErr(); err != nil {
		t.Fatal(err)
	}

	calls, read := 0, 0
	err = Read(t.Context(), newClient(t, opts), Span{
		Topic: "t",
		To:    cluster.PartitionInfo("t", 0).HighWatermark,
	}, func(ctx context.Context) error {
		calls++
		return cl.EndTransaction(ctx, kgo.TryCommit)
	}, func(*kgo.Record) error {
		read++
		return nil
	})
	if err != nil || calls != 1 || read != 2 {
		t.Errorf("read %d records after %d calls, %v, want 2 records after 1 call", read, calls, err)
	}
}

// A reader that waits for an open transaction must not occupy the connection that it shares with other readers.
func TestReadDoesNotMakeTheBrokerWait(t *testing.T) {
	cluster, opts := startCluster(t)
	client := newClient(t, opts)
	require.NoError(t, client.ProduceSync(t.Context(), kgo.StringRecord("a")).FirstErr())

	waits := make(chan int32, 1)
	cluster.ControlKey(int16(kmsg.Fetch), func(request kmsg.Request) (kmsg.Response, error, bool) {
		cluster.DropControl()
		waits <- request.(*kmsg.FetchRequest).MaxWaitMillis
		return nil, nil, false
	})

	require.NoError(t, Read(t.Context(), client, Span{Topic: "t", To: 1}, nil, func(*kgo.Record) error { return nil }))
	require.Zero(t, <-waits, "the fetch request's maximum wait")
}

func newClient(t *testing.T, opts []kgo.Opt) *kgo.Client {
	t.Helper()
	client, err := kgo.NewClient(opts...)
	require.NoError(t, err)
	t.Cleanup(client.Close)
	return client
}

// startCluster returns a cluster with the topic "t", which has one partition.
func startCluster(t *testing.T) (*kfake.Cluster, []kgo.Opt) {
	t.Helper()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "t"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cluster.Close)
	opts := []kgo.Opt{kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.DefaultProduceTopic("t")}
	return cluster, opts[:len(opts):len(opts)]
}
