package audit

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/devserver/kafkaserver"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/topology"
)

const (
	topic      = "cqrsflow.order.events"
	partitions = 3
)

func newLog(t *testing.T) *Log {
	t.Helper()
	c, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(partitions, topic))
	if err != nil {
		t.Fatal(err)
	}

	kafkaserver.LimitByPartition(c)
	t.Cleanup(c.Close)
	return &Log{Kafka: []kgo.Opt{kgo.SeedBrokers(c.ListenAddrs()...)}}
}

// begin returns a client in a transaction that has written events.
func (l *Log) begin(t *testing.T, id string, events ...event.Envelope) *kgo.Client {
	t.Helper()
	cl, err := kgo.NewClient(
		append(slices.Clone(l.Kafka), kgo.TransactionalID(id), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	if err := cl.BeginTransaction(); err != nil {
		t.Fatal(err)
	}

	var enc record.Encoder
	for _, e := range events {
		e.Partition = topology.PartitionOf(e.Stream, partitions)
		if err := cl.ProduceSync(t.Context(), enc.Event(&e, topic)).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}

	return cl
}

func (l *Log) write(t *testing.T, end kgo.TransactionEndTry, events ...event.Envelope) {
	t.Helper()
	if err := l.begin(t, "test", events...).EndTransaction(t.Context(), end); err != nil {
		t.Fatal(err)
	}
}

func (l *Log) read(t *testing.T, id event.StreamID) (ids []string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	found, err := l.readEvents(ctx, event.Address{Aggregate: "order", Stream: id}, string(id))
	if err != nil {
		t.Fatal(err)
	}

	for _, e := range found {
		ids = append(ids, e.ID())
		if string(e.Data) != e.ID() {
			t.Errorf("%s has the data %q", e.ID(), e.Data)
		}
	}

	return ids
}

func ev(stream event.StreamID, version event.Version) event.Envelope {
	now := time.Date(2026, 1, 1, 0, 0, int(version), 0, time.UTC)
	e := event.Envelope{
		Aggregate:     "order",
		Stream:        stream,
		Version:       version,
		Type:          "order.v1.OrderPaid",
		Time:          now,
		RecordedTime:  now,
		CommandOffset: int64(version),
	}
	e.Data = []byte(e.ID())
	return e
}

func TestEventsOfAStream(t *testing.T) {
	l := newLog(t)
	if ids := l.read(t, "a"); ids != nil {
		t.Errorf("events of an empty log: %v", ids)
	}

	l.write(t, kgo.TryCommit, ev("a", 1), ev("b", 1), ev("c", 1), ev("d", 1))
	l.write(t, kgo.TryAbort, ev("a", 2), ev("b", 2))
	l.write(t, kgo.TryCommit, ev("a", 2))
	foreign, err := kgo.NewClient(append(slices.Clone(l.Kafka), kgo.DefaultProduceTopic(topic))...)
	if err != nil {
		t.Fatal(err)
	}
	defer foreign.Close()
	if err := foreign.ProduceSync(t.Context(), kgo.KeySliceRecord([]byte("a"), []byte("foreign"))).
		FirstErr(); err != nil {
		t.Fatal(err)
	}

	l.write(t, kgo.TryAbort, ev("a", 3)) // at the very end
	if d := cmp.Diff([]string{"a/1", "a/2"}, l.read(t, "a")); d != "" {
		t.Errorf("(-want +got):\n%s", d)
	}
}

// It does not wait for a transaction that hangs.
func TestEventsBeforeAnOpenTransaction(t *testing.T) {
	l := newLog(t)
	l.write(t, kgo.TryCommit, ev("a", 1))
	l.begin(t, "hangs", ev("a", 2))
	if d := cmp.Diff([]string{"a/1"}, l.read(t, "a")); d != "" {
		t.Errorf("(-want +got):\n%s", d)
	}
}

func TestEventsErrors(t *testing.T) {
	l := newLog(t)
	if _, err := l.readEvents(t.Context(), event.Address{Aggregate: "nothing", Stream: "a"}, "a"); !errors.Is(err,
		event.ErrUnavailable) {
		t.Errorf("error %v for a topic that is not there", err)
	}

	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	unreachable := Log{Kafka: []kgo.Opt{kgo.SeedBrokers("127.0.0.1:1")}}
	if _, err := unreachable.readEvents(ctx, event.Address{Aggregate: "order", Stream: "a"}, "a"); !errors.Is(err,
		event.ErrUnavailable) {
		t.Errorf("error %v without a broker", err)
	}
}
