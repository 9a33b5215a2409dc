package kafkaserver

import (
	"strconv"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
)

// However little a client fetches at a time, it gets only committed records, and all of them.
func TestSmallFetchesHaveOnlyCommittedRecords(t *testing.T) {
	c, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "t"))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	LimitByPartition(c)
	writer, err := kgo.NewClient(kgo.SeedBrokers(c.ListenAddrs()...), kgo.TransactionalID("writer"),
		kgo.DefaultProduceTopic("t"))
	if err != nil {
		t.Fatal(err)
	}
	defer writer.Close()
	const rounds = 5
	for i := range rounds {
		for _, end := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
			if err := writer.BeginTransaction(); err != nil {
				t.Fatal(err)
			}

			value := "aborted"
			if end == kgo.TryCommit {
				value = strconv.Itoa(i)
			}

			for range 2 { // two batches
				if err := writer.ProduceSync(t.Context(), kgo.StringRecord(value)).FirstErr(); err != nil {
					t.Fatal(err)
				}
			}

			if err := writer.EndTransaction(t.Context(), end); err != nil {
				t.Fatal(err)
			}
		}
	}

	for _, size := range []int32{1, 100, 200, 300} {
		reader, err := kgo.NewClient(kgo.SeedBrokers(c.ListenAddrs()...), kgo.ConsumeTopics("t"),
			kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxBytes(size))
		if err != nil {
			t.Fatal(err)
		}

		for n := 0; n < 2*rounds; {
			fetches := reader.PollFetches(t.Context())
			if err := fetches.Err(); err != nil {
				t.Fatal(err)
			}

			for _, r := range fetches.Records() {
				if want := strconv.Itoa(n / 2); string(r.Value) != want {
					t.Fatalf("fetches of %d bytes: %q at offset %d, want %q", size, r.Value, r.Offset, want)
				}

				n++
			}
		}

		reader.Close()
	}
}
