package logtail_test

import (
	"fmt"
	"path"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/logtail"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/testkit/tear"
	"github.com/cqrsflow/cqrsflow/topology"
)

var topics = topology.TopicsOf("", "order")

// fixture is a partition of a log in an in-memory Kafka.
type fixture struct {
	*logtail.Partition
	t        *testing.T
	brokers  kgo.Opt
	injector *tear.Injector
	// writer is the current producer, and writers counts all so far.
	writer  *kgo.Client
	writers int
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	t.Parallel()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, topics.All()...))
	require.NoError(t, err)
	t.Cleanup(cluster.Close)

	f := &fixture{t: t, brokers: kgo.SeedBrokers(cluster.ListenAddrs()...)}
	f.Partition = &logtail.Partition{Client: f.newClient(), Log: "order", Topics: topics}
	f.injector = tear.New(f.Client)
	f.replaceWriter()
	return f
}

func (f *fixture) newClient(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, f.brokers, kgo.ProducerLinger(0))...)
	require.NoError(f.t, err)
	f.t.Cleanup(client.Close)
	return client
}

// replaceWriter uses version 1 of the transaction protocol, in which the transactions of a producer share their epoch.
func (f *fixture) replaceWriter() {
	f.writers++
	f.writer = f.newClient(kgo.TransactionalID(fmt.Sprint("processor-", f.writers)),
		kgo.MaxVersions(kversion.V3_7_0()), f.injector.Option())
}

// commit writes a transaction.
func (f *fixture) commit(records ...*kgo.Record) { f.transact(kgo.TryCommit, records) }

// abort writes the last transaction of a producer, and returns that producer.
func (f *fixture) abort(records ...*kgo.Record) partitionlog.Producer {
	f.transact(kgo.TryAbort, records)
	f.replaceWriter()
	return partitionlog.ProducerOf(records[0])
}

// tear is like abort, but the transaction is committed in all other topics.
func (f *fixture) tear(records []*kgo.Record, abortedIn ...string) partitionlog.Producer {
	torn := f.injector.Arm(tear.Plan{Matches: tear.Writing(records[0].Topic), Aborts: tear.In(abortedIn...)})
	f.commit(records...)
	tear.Await(f.t, torn)
	f.replaceWriter()
	return partitionlog.ProducerOf(records[0])
}

func (f *fixture) transact(end kgo.TransactionEndTry, records []*kgo.Record) {
	require.NoError(f.t, f.writer.BeginTransaction())
	require.NoError(f.t, f.writer.ProduceSync(f.t.Context(), records...).FirstErr())
	require.NoError(f.t, f.writer.EndTransaction(f.t.Context(), end))
}

// read returns the tail, and the result of Verify.
func (f *fixture) read(further ...logtail.Witness) (*logtail.Tail, error) {
	f.t.Helper()
	tail, err := f.ReadCurrent(f.t.Context(), further...)
	require.NoError(f.t, err)
	return tail, f.Verify(f.t.Context(), tail)
}

// expect requires a tail without a loss, whose missing records are described as by describe.
func (f *fixture) expect(nextCommand int64, missing []string, further ...logtail.Witness) {
	f.t.Helper()
	tail, err := f.read(further...)
	require.NoError(f.t, err)
	require.Equal(f.t, missing, describe(tail.Missing()), "the missing records")
	require.Equal(f.t, nextCommand, tail.NextCommand, "the next command")
}

// describe returns a text such as "events 3" for each record, with the offset of its command.
func describe(records []*kgo.Record) (texts []string) {
	for _, rec := range records {
		command, _ := record.CommandOffsetOf(rec)
		texts = append(texts, fmt.Sprint(kindOf(rec.Topic), " ", command))
	}

	return texts
}

func kindOf(topic string) string { return path.Ext(topic)[1:] }

// accepted returns the event and the outcome of each command.
func accepted(commands ...int64) (records []*kgo.Record) {
	for _, command := range commands {
		records = append(records, eventOf(command), outcomeOf(command))
	}

	return records
}

const placed = "order.v1.OrderPlaced"

func streamOf(command int64) event.StreamID { return event.StreamID(fmt.Sprint("o-", command)) }

func idOf(command int64) string { return fmt.Sprint("c-", command) }

func eventOf(command int64) *kgo.Record {
	return new(record.Encoder).Event(&event.Envelope{
		Aggregate: "order", Stream: streamOf(command), Version: 1, Type: placed, ContentType: record.Protobuf,
		Time: time.Now(), RecordedTime: time.Now(), CausationID: idOf(command), CommandOffset: command,
		LastOfCommand: true,
	}, topics.Events)
}

func outcomeOf(command int64) *kgo.Record {
	return new(record.Encoder).Outcome(&wire.Outcome{
		Aggregate: "order", Stream: streamOf(command), CommandID: idOf(command), CommandOffset: command,
		Kind: event.Accepted, Version: 1, Events: []event.Ref{{Type: placed, Version: 1}},
		Position: event.Position{Aggregate: "order", Offset: command}, RecordedTime: time.Now(),
	}, topics.Outcomes)
}

// rejectionOf returns the outcome of a command without events. lastAccepted is the last command that has events.
func rejectionOf(command, lastAccepted int64) *kgo.Record {
	return new(record.Encoder).Outcome(&wire.Outcome{
		Aggregate: "order", Stream: streamOf(command), CommandID: idOf(command), CommandOffset: command,
		Kind: event.Rejected, Code: "sold_out",
		Position: event.Position{Aggregate: "order", Offset: lastAccepted}, RecordedTime: time.Now(),
	}, topics.Outcomes)
}

func letterOf(command int64) *kgo.Record {
	letter := &kgo.Record{Topic: topics.DeadLetters, Key: []byte(idOf(command))}
	return record.WithCommand(letter, idOf(command), command)
}
