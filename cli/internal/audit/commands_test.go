package audit

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/devserver/kafkaserver"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/topology"
)

// commandLog is a log with two partitions. The test takes the parts of its senders and of its processor.
type commandLog struct {
	CommandsConfig
	t      *testing.T
	kafka  []kgo.Opt
	admin  *kadm.Client
	topics topology.Topics
}

func newCommandLog(t *testing.T) *commandLog {
	t.Parallel()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1))
	require.NoError(t, err)
	kafkaserver.LimitByPartition(cluster)
	t.Cleanup(cluster.Close)

	l := &commandLog{t: t, topics: topology.TopicsOf("shop", "order")}
	l.kafka = []kgo.Opt{kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.RecordPartitioner(kgo.ManualPartitioner())}
	client := l.newClient()
	l.admin = kadm.NewClient(client)
	topics := topology.Config{Prefix: "shop", Partitions: 2, Replication: 1}
	l.CommandsConfig = CommandsConfig{
		Client:   client,
		Topology: topology.New(client, topics, []string{"order"}),
		Prefix:   "shop",
		Logs:     []*aggregates.Type{{Name: "order"}},
		Progress: func(string, int64, int64) {},
	}
	plan, err := l.Topology.Plan(t.Context())
	require.NoError(t, err)
	require.NoError(t, l.Topology.PlanSharedTopics(t.Context(), &plan))
	require.NoError(t, l.Topology.Apply(t.Context(), &plan))
	return l
}

func (l *commandLog) newClient(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(slices.Concat(l.kafka, options)...)
	require.NoError(l.t, err)
	l.t.Cleanup(client.Close)
	return client
}

// command returns a record for the first partition. An empty ID is left out.
func (l *commandLog) command(key, id string) *kgo.Record {
	rec := &kgo.Record{Topic: l.topics.Commands, Key: []byte(key), Value: []byte("{}")}
	rec.Headers = []kgo.RecordHeader{{Key: "ce_type", Value: []byte("order.v1.PayOrder")}}
	if id != "" {
		rec.Headers = append(rec.Headers, kgo.RecordHeader{Key: "ce_id", Value: []byte(id)})
	}

	return rec
}

func (l *commandLog) produce(rec *kgo.Record) *kgo.Record {
	require.NoError(l.t, l.Client.ProduceSync(l.t.Context(), rec).FirstErr())
	return rec
}

func (l *commandLog) send(key, id string) *kgo.Record { return l.produce(l.command(key, id)) }

// begin writes records in a transaction, and returns the function that ends it.
func (l *commandLog) begin(id string, records ...*kgo.Record) (end func(kgo.TransactionEndTry)) {
	client := l.newClient(kgo.TransactionalID(id))
	require.NoError(l.t, client.BeginTransaction())
	require.NoError(l.t, client.ProduceSync(l.t.Context(), records...).FirstErr())
	return func(try kgo.TransactionEndTry) { assert.NoError(l.t, client.EndTransaction(l.t.Context(), try)) }
}

// decision returns the outcome of a command and, if it is accepted, its event.
func (l *commandLog) decision(rec *kgo.Record, kind event.Kind) []*kgo.Record {
	command, _, _ := record.ParseCommand(rec, "order", l.Logs[0].Members != nil, nil)
	outcome := wire.Outcome{
		Tenant: command.Tenant, Boundary: command.Boundary, Aggregate: command.Aggregate, Stream: command.Stream,
		CommandID: command.ID, Partition: rec.Partition, CommandOffset: rec.Offset, Kind: kind,
		RecordedTime: time.Now(),
	}
	var enc record.Encoder
	records := []*kgo.Record{enc.Outcome(&outcome, l.topics.Outcomes)}
	if kind == event.Accepted {
		paid := ev(command.Stream, 1)
		paid.CausationID = command.ID
		paid.CommandOffset = rec.Offset
		paid.LastOfCommand = true
		records = append(records, enc.Event(&paid, l.topics.Events))
	}

	return records
}

func (l *commandLog) decide(rec *kgo.Record, kind event.Kind) {
	l.begin("processor", l.decision(rec, kind)...)(kgo.TryCommit)
	l.pass(rec)
}

// pass moves the group's offset behind a command.
func (l *commandLog) pass(rec *kgo.Record) {
	var offsets kadm.Offsets
	offsets.AddOffset(rec.Topic, rec.Partition, rec.Offset+1, -1)
	require.NoError(l.t, l.admin.CommitAllOffsets(l.t.Context(), topology.ProcessorGroup(l.Prefix), offsets))
}

// deleteOutcomes deletes all outcomes, as retention does.
func (l *commandLog) deleteOutcomes() {
	ends, err := l.admin.ListEndOffsets(l.t.Context(), l.topics.Outcomes)
	require.NoError(l.t, err)
	deleted, err := l.admin.DeleteRecords(l.t.Context(), ends.Offsets())
	require.NoError(l.t, err)
	require.NoError(l.t, deleted.Error())
}

func (l *commandLog) recover(topics ...string) {
	_, err := l.Topology.Recover(l.t.Context(), topics...)
	require.NoError(l.t, err)
}

func (l *commandLog) assertLost(want ...*kgo.Record) *CommandReport {
	l.t.Helper()
	ctx, cancel := context.WithTimeout(l.t.Context(), time.Minute)
	defer cancel()
	report, err := FindLostCommands(ctx, l.CommandsConfig)
	require.NoError(l.t, err)
	require.Empty(l.t, report.Failures)

	var wanted, got []string
	for _, rec := range want {
		wanted = append(wanted, fmt.Sprint(rec.Partition, "@", rec.Offset))
	}

	for _, lost := range report.Lost {
		got = append(got, fmt.Sprint(lost.Partition, "@", lost.Offset))
	}

	require.Equal(l.t, wanted, got)
	return report
}

// assertWaits checks that the search comes to no result before its deadline.
func (l *commandLog) assertWaits() {
	l.t.Helper()
	ctx, cancel := context.WithTimeout(l.t.Context(), time.Second)
	defer cancel()
	if report, err := FindLostCommands(ctx, l.CommandsConfig); err == nil {
		assert.Empty(l.t, report.Lost)
		assert.NotEmpty(l.t, report.Failures)
	}
}

func TestCommandsWithoutAnOutcomeAreListed(t *testing.T) {
	l := newCommandLog(t)
	first := l.send("acme/o-1", "a")
	l.assertLost()

	l.decide(l.send("o-2", "b"), event.Accepted)
	withoutID := l.send("o-2", "")
	malformed := l.produce(&kgo.Record{Topic: l.topics.Commands})
	l.decide(l.send("o-2", ""), event.Rejected)
	l.decide(l.produce(&kgo.Record{Topic: l.topics.Commands}), event.Invalid)
	last := l.send("o-3", "c")
	l.begin("processor", l.decision(last, event.Rejected)...)(kgo.TryAbort)
	l.assertLost(first, withoutID, malformed)

	l.pass(last)
	l.send("o-4", "waits")
	report := l.assertLost(first, withoutID, malformed, last)
	assert.EqualValues(t, 7, report.Checked)
	assert.Equal(t, "acme/order/o-1", report.Lost[0].Stream)
	assert.Equal(t, "a", report.Lost[0].ID)
	assert.Equal(t, "order.v1.PayOrder", report.Lost[0].Type)
	assert.Equal(t, "0-2", report.Lost[1].ID)
	assert.True(t, report.Lost[2].IsMalformed)

	_, err := l.admin.DeleteGroup(t.Context(), topology.ProcessorGroup(l.Prefix))
	require.NoError(t, err)
	l.assertLost(first, withoutID, malformed)
}

func TestTransactionsOfSenders(t *testing.T) {
	l := newCommandLog(t)
	l.begin("sender", l.command("o-1", "aborted"))(kgo.TryAbort)
	committed := l.command("o-1", "committed")
	l.begin("sender", committed)(kgo.TryCommit)
	l.decide(l.send("o-1", "a"), event.Accepted)
	l.begin("sender", l.command("o-1", "open"))
	l.assertLost(committed)
}

// The offset of a transaction can be visible before its outcomes.
func TestAnOpenDecisionIsAwaited(t *testing.T) {
	l := newCommandLog(t)
	command := l.send("o-1", "a")
	end := l.begin("processor", l.decision(command, event.Rejected)...)
	l.pass(command)
	l.assertWaits()

	end(kgo.TryCommit)
	l.assertLost()
}

// Only the receipt of the offset shows that the aborted outcome belongs to a committed transaction.
func TestTheRepairOfATornDecisionIsAwaited(t *testing.T) {
	l := newCommandLog(t)
	command := l.send("o-1", "a")
	torn := l.decision(command, event.Rejected)
	l.begin("processor", torn...)(kgo.TryAbort)
	receipt := partitionlog.Receipt{Producer: partitionlog.ProducerOf(torn[0])}
	receipt.Add(partitionlog.Span{Topic: l.topics.Outcomes, To: 1}, "")
	var offsets kadm.Offsets
	offsets.Add(kadm.Offset{Topic: command.Topic, At: command.Offset + 1, Metadata: receipt.Metadata()})
	require.NoError(t, l.admin.CommitAllOffsets(t.Context(), topology.ProcessorGroup(l.Prefix), offsets))
	l.assertWaits()

	l.decide(command, event.Rejected)
	l.assertLost()
}

func TestARepeatedCommandIsNotLost(t *testing.T) {
	l := newCommandLog(t)
	l.decide(l.send("o-1", "before"), event.Rejected)
	l.send("o-1", "before")
	l.send("o-1", "after")
	l.decide(l.send("o-1", "after"), event.Rejected)

	l.send("o-1", `"quoted"`)
	l.decide(l.send("o-1", "quoted"), event.Rejected)

	withoutID := l.send("o-1", "")
	l.decide(l.send("o-1", record.DefaultCommandID(0, withoutID.Offset)), event.Rejected)

	misplaced := l.command("o-1", "misplaced")
	misplaced.Partition = 1
	l.pass(l.produce(misplaced))
	l.decide(l.send("o-1", "misplaced"), event.Rejected)

	ofOtherStream := l.send("o-2", "after")
	ofOtherTenant := l.send("acme/o-1", "after")
	l.pass(ofOtherTenant)
	l.assertLost(ofOtherStream, ofOtherTenant)
}

func TestCommandsOfABoundary(t *testing.T) {
	l := newCommandLog(t)
	l.Logs[0].Members = []*aggregates.Type{{Name: "student"}, {Name: "course"}}
	send := func(subject string) *kgo.Record {
		rec := l.command("acme", "a")
		rec.Headers = append(rec.Headers, kgo.RecordHeader{Key: "ce_subject", Value: []byte(subject)})
		return l.produce(rec)
	}

	send("student/s-1")
	lost := send("course/s-1")
	l.decide(send("student/s-1"), event.Rejected)
	assert.Equal(t, "acme/course/s-1", l.assertLost(lost).Lost[0].Stream)
}

func TestExpiredOutcomes(t *testing.T) {
	t.Run("commands that are older than the retention are not checked", func(t *testing.T) {
		l := newCommandLog(t)
		l.decide(l.send("o-1", "expired"), event.Rejected)
		l.deleteOutcomes()
		_, err := l.admin.AlterTopicConfigs(t.Context(),
			[]kadm.AlterConfig{{Name: "retention.ms", Value: new("600000")}}, l.topics.Outcomes)
		require.NoError(t, err)
		l.decide(l.send("o-1", "a"), event.Rejected)
		lost := l.send("o-1", "b")
		l.pass(lost)
		assert.EqualValues(t, 1, l.assertLost(lost).Unchecked)
	})

	t.Run("a younger command is checked, also before the first remaining outcome", func(t *testing.T) {
		l := newCommandLog(t)
		expired := l.send("o-1", "expired")
		l.decide(expired, event.Accepted)
		l.deleteOutcomes()
		var offsets kadm.Offsets
		offsets.AddOffset(expired.Topic, 0, expired.Offset+1, -1)
		_, err := l.admin.DeleteRecords(t.Context(), offsets)
		require.NoError(t, err)

		lost := l.send("o-1", "a")
		l.send("o-1", "expired") // its first attempt has events
		l.decide(l.send("o-1", "b"), event.Accepted)
		l.assertLost(lost)
	})

	t.Run("events show that outcomes were deleted early", func(t *testing.T) {
		l := newCommandLog(t)
		l.decide(l.send("o-1", "a"), event.Rejected)
		l.decide(l.send("o-1", "b"), event.Accepted)
		l.deleteOutcomes()
		assert.EqualValues(t, 2, l.assertLost().Unchecked)
	})
}

func TestCommandsAfterARecovery(t *testing.T) {
	t.Run("of events", func(t *testing.T) {
		l := newCommandLog(t)
		lost := l.send("o-1", "a")
		l.decide(l.send("o-1", "b"), event.Rejected)
		l.recover(l.topics.Events)
		l.assertLost(lost)
	})

	t.Run("of outcomes", func(t *testing.T) {
		l := newCommandLog(t)
		l.pass(l.send("o-1", "its outcome is lost"))
		l.recover(l.topics.Outcomes)
		l.decide(l.send("o-1", "a"), event.Rejected)
		lost := l.send("o-1", "b")
		l.pass(lost)
		l.assertLost(lost)
	})

	t.Run("of a copy", func(t *testing.T) {
		l := newCommandLog(t)
		copied := l.send("o-1", "copied")
		copied.Offset = 1 // in the original cluster
		l.begin("mirror", l.decision(copied, event.Rejected)...)(kgo.TryCommit)
		_, err := l.Topology.RecoverCopy(t.Context())
		require.NoError(t, err)
		lost := l.send("o-1", "a")
		l.pass(lost)
		l.assertLost(lost)
	})
}

func TestCommandsAfterARestore(t *testing.T) {
	l := newCommandLog(t)
	require.NoError(t, l.Topology.BeginRestore(t.Context(), []byte(`{"done":true}`)))
	// The command is published during the restore. A restored command has had the same offset, and so the same ID.
	published := l.send("o-1", "")
	l.begin("restore", l.decision(published, event.Accepted)...)(kgo.TryCommit)
	l.pass(l.produce(&kgo.Record{Topic: l.topics.Commands}))
	ends, err := l.admin.ListEndOffsets(t.Context(), l.topics.Events, l.topics.Outcomes)
	require.NoError(t, err)
	require.NoError(t, l.Topology.RecordRestoredEnds(t.Context(), ends))

	l.assertLost(published)
}

func TestAnAcknowledgementCoversOnlyTheListedCommands(t *testing.T) {
	l := newCommandLog(t)
	first := l.send("o-1", "a")
	l.pass(first)
	later := l.send("o-1", "b")
	report := l.assertLost(first)

	l.pass(later)
	assert.NotEqual(t, report.Checksum, l.assertLost(first, later).Checksum)

	ctx := jobs.WithAuthor(t.Context(), jobs.Author{Claimed: "on-call"})
	_, err := report.Acknowledge(ctx, l.kafka, l.Prefix, "a test order")
	require.NoError(t, err)

	ofFormerLog := l.assertLost(later)
	ofFormerLog.ends[0].LogID = "0a"
	_, err = ofFormerLog.Acknowledge(ctx, l.kafka, l.Prefix, "before a restore")
	require.NoError(t, err)
	l.assertLost(later)
}
