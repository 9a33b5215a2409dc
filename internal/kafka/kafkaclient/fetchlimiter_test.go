package kafkaclient

import (
	"bytes"
	"crypto/rand"
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
)

// filledBroker returns the options for connecting to a broker whose topic "t" has 128 MiB in four partitions,
// compressed to about one percent.
func filledBroker(t *testing.T) []kgo.Opt {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(4, "t"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cluster.Close)
	connection := []kgo.Opt{kgo.SeedBrokers(cluster.ListenAddrs()...)}
	writer, err := New(append(connection, kgo.ProducerBatchCompression(kgo.ZstdCompression()),
		kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	if err != nil {
		t.Fatal(err)
	}
	defer writer.Close()
	value := bytes.Repeat([]byte("all the same "), 5000)
	_, _ = rand.Read(value[:650])
	for i := range int32(records) {
		writer.Produce(t.Context(), &kgo.Record{
			Topic:     "t",
			Partition: i % 4,
			Value:     value,
		}, func(_ *kgo.Record, err error) {
			if err != nil {
				t.Error(err)
			}
		})
	}

	if err := writer.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}

	return connection
}

const records = 128 << 20 / 65000

// The records that a client has fetched stay within its share of the memory budget, however well they were compressed.
func TestFetchesAreBoundedInMemory(t *testing.T) {
	connection := filledBroker(t)
	for name, open := range map[string]func() (*kgo.Client, func(), error){
		"reader": func() (*kgo.Client, func(), error) {
			r, err := NewReader(connection, kgo.ConsumeTopics("t"))
			if err != nil {
				return nil, nil, err
			}

			return r.Client, r.Close, nil
		},
		"group": func() (*kgo.Client, func(), error) {
			cl, err := New(append(connection, kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"))...)
			return cl, cl.Close, err
		},
	} {
		t.Run(name, func(t *testing.T) {
			cl, closeAll, err := open()
			if err != nil {
				t.Fatal(err)
			}
			defer closeAll()
			most := int64(0)
			for read := 0; read < records; {
				one := cl.PollRecords(t.Context(), 1) // the rest of the fetch remains in the client
				most = max(most, cl.BufferedFetchBytes())
				rest := cl.PollRecords(t.Context(), 0)
				if err := errors.Join(one.Err(), rest.Err()); err != nil {
					t.Fatal(err)
				}

				read += one.NumRecords() + rest.NumRecords()
			}

			const batch = 1 << 20 // a fetch may exceed its size by one
			if most > maxShare+batch {
				t.Errorf("%d MiB were buffered, want %d at most", most>>20, (maxShare+batch)>>20)
			}
		})
	}

	if n := consumers.Load(); n != 0 {
		t.Errorf("%d consumers are counted after all were closed", n)
	}
}
