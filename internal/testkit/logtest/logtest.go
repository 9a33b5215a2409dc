// Package logtest writes event logs for tests of consumers, as the processor would, to an in-memory Kafka.
package logtest

import (
	"cmp"
	"context"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/devserver/kafkaserver"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/topology"
)

// Epoch is when the first command of a log is recorded. Each further command is recorded a second later.
var Epoch = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

// Log is an in-memory Kafka with the topics of aggregate types.
type Log struct {
	Cluster    *kfake.Cluster
	Partitions int32
	// Admin is a client without a group and a transactional ID.
	Admin  *kgo.Client
	writer *batchWriter

	mu struct {
		sync.Mutex
		versions map[string]event.Version // by aggregate/stream
		commands map[string]int64         // next command offset, by aggregate/partition
		n        int                      // the number of commands so far, which determines the default recorded time
	}
}

// Command describes the events that one command appends to a stream.
type Command struct {
	Stream string
	Events []proto.Message
	// Type and Data, if set, are appended unchanged as one event before Events.
	Type string
	Data []byte
	// At is when the events happened. The default is the time when they are recorded.
	At time.Time
	// Recorded is when the events are recorded. The default is Epoch plus one second for each earlier command.
	Recorded time.Time
	// Outcome, if set, is a command ID for which an accepted outcome is written, too.
	Outcome string
	// Variant is the variant that decided the command.
	Variant string
	// Reactions is copied to the envelope of each event.
	Reactions int
	// Skip is the number of versions to leave out before the first event.
	Skip int
}

// New starts a cluster, and stops it at the end of the test.
func New(t testing.TB, partitions int32, aggregates ...string) *Log {
	t.Helper()
	var topics []string
	for _, a := range aggregates {
		topics = append(topics, topology.TopicsOf("", a).All()...)
	}

	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(partitions, topics...),
		kfake.BrokerConfigs(map[string]string{
			"group.initial.rebalance.delay.ms": "0",
			"group.min.session.timeout.ms":     "100",
		}))
	if err != nil {
		t.Fatalf("start kfake: %v", err)
	}

	kafkaserver.LimitByPartition(cluster)
	t.Cleanup(cluster.Close)
	log := &Log{Cluster: cluster, Partitions: partitions}
	log.mu.versions = map[string]event.Version{}
	log.mu.commands = map[string]int64{}
	log.writer = log.newWriter(t, "logtest")

	log.Admin, err = kafkaclient.New(log.Client()...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(log.Admin.Close)
	return log
}

// Client returns the client options for connecting to the cluster. Like a program's clients, they send no metrics.
func (l *Log) Client() []kgo.Opt {
	return []kgo.Opt{kgo.SeedBrokers(l.Cluster.ListenAddrs()...), kgo.DisableClientMetrics()}
}

// Append appends the commands' events in one transaction, and returns them with their offsets. Each partition gets one
// batch, unless its events exceed 1 MB.
func (l *Log) Append(t testing.TB, aggregate string, commands ...Command) []event.Envelope {
	t.Helper()
	return l.transaction(t, kgo.TryCommit, aggregate, commands...)
}

// Abort writes the commands' events in a transaction, and aborts it.
func (l *Log) Abort(t testing.TB, aggregate string, commands ...Command) {
	t.Helper()
	l.transaction(t, kgo.TryAbort, aggregate, commands...)
}

// Begin writes the commands' events in a transaction of another producer, and leaves it open until commit is called.
func (l *Log) Begin(t testing.TB, aggregate string, commands ...Command) (commit func()) {
	t.Helper()
	writer := l.newWriter(t, "open")
	l.mu.Lock()
	defer l.mu.Unlock()
	const willCommit = true
	l.write(t, writer, willCommit, aggregate, commands)
	return func() { finish(t, writer, kgo.TryCommit) }
}

// One returns a command that appends events to a stream.
func One(stream string, events ...proto.Message) Command {
	return Command{Stream: stream, Events: events}
}

// Raw returns a command that appends one event with this type and data.
func Raw(stream, typ string, data []byte) Command {
	return Command{Stream: stream, Type: typ, Data: data}
}

// transaction writes the commands' events in one transaction, and then commits or aborts it.
func (l *Log) transaction(
	t testing.TB,
	end kgo.TransactionEndTry,
	aggregate string,
	commands ...Command,
) []event.Envelope {
	t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	out := l.write(t, l.writer, end == kgo.TryCommit, aggregate, commands)
	finish(t, l.writer, end)
	return out
}

// finish commits or aborts the writer's open transaction.
func finish(t testing.TB, writer *batchWriter, end kgo.TransactionEndTry) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	if err := writer.EndTransaction(ctx, end); err != nil {
		t.Fatal(err)
	}
}

// write begins a transaction and writes the commands' events. willCommit reports whether the caller will commit it.
func (l *Log) write(
	t testing.TB,
	writer *batchWriter,
	willCommit bool,
	aggregate string,
	commands []Command,
) []event.Envelope {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	if err := writer.BeginTransaction(); err != nil {
		t.Fatal(err)
	}

	var enc record.Encoder
	var recs []*kgo.Record
	var written []event.Envelope
	for _, c := range commands {
		events, outcome := l.envelopes(t, aggregate, c, willCommit)
		for i := range events {
			recs = append(recs, enc.Event(&events[i], topology.TopicsOf("", aggregate).Events))
		}

		written = append(written, events...)
		if outcome != nil {
			recs = append(recs, enc.Outcome(outcome, topology.TopicsOf("", aggregate).Outcomes))
		}
	}

	if err := writer.write(ctx, recs); err != nil {
		t.Fatal(err)
	}

	offsetByID := map[string]int64{}
	for _, rec := range recs {
		for _, h := range rec.Headers {
			if h.Key == "ce_id" {
				offsetByID[string(h.Value)] = rec.Offset
			}
		}
	}

	for i := range written {
		written[i].Offset = offsetByID[written[i].ID()]
	}

	return written
}

// envelopes returns the events of a command, and its outcome if Command.Outcome is set. The stream's version and the
// command offset advance only if the transaction will be committed. The caller holds mu.
func (l *Log) envelopes(
	t testing.TB, aggregate string, command Command, willCommit bool,
) ([]event.Envelope, *wire.Outcome) {
	t.Helper()
	partition := topology.PartitionOf(command.Stream, l.Partitions)
	stream := aggregate + "/" + command.Stream
	partitionKey := aggregate + "#" + string('0'+partition)
	recorded := cmp.Or(command.Recorded, Epoch.Add(time.Duration(l.mu.n)*time.Second))
	l.mu.n++
	happened := command.At
	if happened.IsZero() {
		happened = recorded
	}

	version := l.mu.versions[stream] + event.Version(command.Skip)
	offset := l.mu.commands[partitionKey]
	type body struct {
		typ  string
		data []byte
	}
	var bodies []body
	if command.Type != "" {
		bodies = append(bodies, body{command.Type, command.Data})
	}

	for _, m := range command.Events {
		data, err := proto.Marshal(m)
		if err != nil {
			t.Fatal(err)
		}

		bodies = append(bodies, body{string(m.ProtoReflect().Descriptor().FullName()), data})
	}

	var events []event.Envelope
	var refs []event.Ref
	for i, b := range bodies {
		version++
		events = append(events, event.Envelope{
			Aggregate:     aggregate,
			Stream:        event.StreamID(command.Stream),
			Version:       version,
			Type:          b.typ,
			Time:          happened,
			RecordedTime:  recorded,
			CausationID:   command.Outcome,
			Variant:       command.Variant,
			Reactions:     command.Reactions,
			CommandOffset: offset,
			LastOfCommand: i == len(bodies)-1,
			Partition:     partition,
			ContentType:   record.Protobuf,
			Data:          b.data,
		})
		refs = append(refs, event.Ref{Type: b.typ, Version: version})
	}

	var outcome *wire.Outcome
	if command.Outcome != "" {
		outcome = &wire.Outcome{
			Aggregate:     aggregate,
			Stream:        event.StreamID(command.Stream),
			CommandID:     command.Outcome,
			Kind:          event.Accepted,
			Version:       version,
			Events:        refs,
			Position:      event.Position{Aggregate: aggregate, Partition: partition, Offset: offset},
			Digest:        []byte{1, 2, 3},
			RecordedTime:  recorded,
			Partition:     partition,
			CommandOffset: offset,
		}
	}

	if willCommit {
		l.mu.versions[stream] = version
		l.mu.commands[partitionKey] = offset + 1
	}

	return events, outcome
}

// AppendExternal writes a record to an events topic without a transaction, as a program other than cqrsflow might.
func (l *Log) AppendExternal(t testing.TB, aggregate, stream string) {
	t.Helper()
	cl, err := kafkaclient.New(append(l.Client(), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	rec := &kgo.Record{
		Topic:     topology.TopicsOf("", aggregate).Events,
		Partition: topology.PartitionOf(stream, l.Partitions),
		Key:       []byte(stream),
		Value:     []byte("{}"),
	}
	if err := cl.ProduceSync(t.Context(), rec).FirstErr(); err != nil {
		t.Fatal(err)
	}
}
