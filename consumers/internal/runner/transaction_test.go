package runner_test

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/topology"
)

// A transaction reaches the sink in one batch, although each event is a separate record batch, each fetch returns one
// or two events, BatchRecords is 2, and the markers of other Kafka transactions lie between the events.
func TestTransactionsReachTheSinkWhole(t *testing.T) {
	t.Parallel()
	const transactions, size = 20, 5
	log := logtest.New(t, 1, "shop")
	sink := newMemorySink()
	writer, err := kgo.NewClient(append(log.Client(), kgo.TransactionalID("writer"), kgo.ProducerLinger(0))...)
	if err == nil {
		defer writer.Close()
		err = writer.BeginTransaction()
	}

	topic := topology.TopicsOf("", "shop").Events
	writeMarker := markerWriter(t, log, topic)
	for n := 0; n < transactions*size && err == nil; n++ {
		writeMarker()
		e := event.Envelope{
			Boundary:      "shop",
			Aggregate:     "order",
			Stream:        event.StreamID(fmt.Sprint("o-", n)),
			Version:       1,
			Type:          "order.v1.OrderShipped",
			ContentType:   record.Protobuf,
			Time:          logtest.Epoch,
			RecordedTime:  logtest.Epoch,
			CommandOffset: int64(n / size),
			LastOfCommand: n%size == size-1,
			Transaction:   event.Transaction{Type: "order.v1.ShipAll", Aggregate: "order", Stream: "o-0"},
		}
		err = writer.ProduceSync(t.Context(), new(record.Encoder).Event(&e, topic)).FirstErr()
	}

	if err == nil {
		err = writer.EndTransaction(t.Context(), kgo.TryCommit)
	}
	if err != nil {
		t.Fatal(err)
	}

	sink.before = func(_ context.Context, b *readmodel.Batch) error {
		if n := len(b.Events); n != 0 && n != size {
			t.Errorf("a batch has %d events, a transaction %d", n, size)
		}

		return nil
	}
	cfg := config(t, log, sink)
	order := *cfg.Aggregates["order"]
	order.Boundary = "shop"
	logs, _ := aggregates.Logs([]*aggregates.Type{&order})
	cfg.Aggregates = map[string]*aggregates.Type{"shop": logs[0]}
	cfg.BatchRecords = 2
	log.Cluster.ControlKey(int16(kmsg.Fetch), func(r kmsg.Request) (kmsg.Response, error, bool) {
		log.Cluster.KeepControl()
		for _, topic := range r.(*kmsg.FetchRequest).Topics {
			for i := range topic.Partitions {
				topic.Partitions[i].PartitionMaxBytes = 700
			}
		}

		return nil, nil, false
	})
	start(t, cfg)
	poll.Until(t, "all events are applied", func() bool { return sink.count() == transactions*size })
}

// markerWriter returns a function that appends a transaction marker to the topic, by aborting a transaction.
func markerWriter(t *testing.T, log *logtest.Log, topic string) func() {
	client, err := kgo.NewClient(append(log.Client(), kgo.TransactionalID("markers"), kgo.ProducerLinger(0))...)
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(client.Close)
	return func() {
		err := errors.Join(
			client.BeginTransaction(),
			client.ProduceSync(t.Context(), &kgo.Record{Topic: topic}).FirstErr(),
			client.EndTransaction(t.Context(), kgo.TryAbort),
		)
		if err != nil {
			t.Fatal(err)
		}
	}
}
