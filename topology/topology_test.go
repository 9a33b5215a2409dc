package topology

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
	"go.uber.org/goleak"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/devserver/kafkaserver"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var singleBroker = Config{Partitions: 4, Replication: 1}

func startCluster(t *testing.T, opts ...kfake.Opt) *kgo.Client {
	t.Helper()
	cluster, err := kfake.NewCluster(append([]kfake.Opt{kfake.NumBrokers(1)}, opts...)...)
	if err != nil {
		t.Fatal(err)
	}

	kafkaserver.LimitByPartition(cluster)
	t.Cleanup(cluster.Close)
	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

func testContext(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	return ctx
}

// appliedTopology starts a cluster, creates all topics, and returns a client and the topology.
func appliedTopology(t *testing.T, cfg Config, aggregates ...string) (*kgo.Client, *Topology) {
	t.Helper()
	client := startCluster(t)
	top := New(client, cfg, aggregates)
	apply(t, top)
	return client, top
}

func apply(t *testing.T, top *Topology) Plan {
	t.Helper()
	p, err := top.Plan(testContext(t))
	if err != nil {
		t.Fatal(err)
	}

	if err := top.Apply(testContext(t), &p); err != nil {
		t.Fatal(err)
	}

	return p
}

func checkFails(t *testing.T, top *Topology, category error, want ...string) {
	t.Helper()
	_, err := top.Check(testContext(t))
	checkError(t, err, category, want...)
}

// checkError checks that err matches the category and contains each of the texts.
func checkError(t *testing.T, err, category error, want ...string) {
	t.Helper()
	if !errors.Is(err, category) {
		t.Fatalf("error %v is not %q", err, category)
	}

	for _, w := range want {
		if !strings.Contains(err.Error(), w) {
			t.Errorf("error %q does not contain %q", err, w)
		}
	}
}

// The broker that responds after the topics were created may not know them yet. Their record must still be complete.
func TestApplyWithABrokerThatLags(t *testing.T) {
	for outdatedResponse := 1; outdatedResponse <= 2; outdatedResponse++ {
		t.Run(fmt.Sprint("response ", outdatedResponse), func(t *testing.T) { applyWithLag(t, outdatedResponse) })
	}
}

// applyWithLag applies a topology while the nth description of its topics reports them as unknown.
func applyWithLag(t *testing.T, nth int) {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	top := New(client, singleBroker, []string{"order"})
	plan, err := top.Plan(testContext(t))
	if err != nil {
		t.Fatal(err)
	}

	descriptions := map[kmsg.Request]bool{} // the filter is called for each topic of a request
	lagging := cluster.Fault(kfake.Fault{
		Keys:  []kmsg.Key{kmsg.Metadata},
		Err:   kerr.UnknownTopicOrPartition,
		Count: 1,
		When: func(req kmsg.Request) bool {
			if len(req.(*kmsg.MetadataRequest).Topics) != len(TopicsOf("", "order").All()) {
				return false
			}

			descriptions[req] = true
			return len(descriptions) == nth
		},
	})
	if err := top.Apply(testContext(t), &plan); err != nil {
		t.Fatal(err)
	}

	if _, err := top.Check(testContext(t)); err != nil || lagging.Hits() == 0 {
		t.Errorf("after %d outdated responses: %v", lagging.Hits(), err)
	}
}

func TestApplyThenCheck(t *testing.T) {
	client := startCluster(t)
	top := New(client, singleBroker, []string{"order", "customer"})
	checkFails(t, top, event.ErrConfig, "missing topics", "cqrsflow.order.events", "cqrsflow.customer.snapshots",
		"cqrsflow topology apply")

	p := apply(t, top)
	if len(p.Changes) != 12 || len(p.Problems) != 0 {
		t.Fatalf("plan on an empty cluster: %v", p)
	}

	actual, err := top.Check(testContext(t))
	if err != nil {
		t.Fatal(err)
	}

	details, err := kadm.NewClient(client).ListTopics(testContext(t))
	if err != nil {
		t.Fatal(err)
	}

	want := map[string]Actual{}
	for _, a := range []string{"order", "customer"} {
		w := Actual{Topics: TopicsOf("", a), Partitions: 4, TopicIDs: map[string][16]byte{}}
		for _, name := range w.Topics.All() {
			w.TopicIDs[name] = details[name].ID
			if len(details[name].Partitions) != 4 {
				t.Errorf("got topic %s has %d partitions, want 4", name, len(details[name].Partitions))
			}
		}

		want[a] = w
	}

	if diff := cmp.Diff(want, actual); diff != "" {
		t.Error(diff)
	}

	// A second run has nothing to do, and applying an old plan again does no harm.
	again, err := top.Plan(testContext(t))
	if err != nil || len(again.Changes) > 0 || len(again.Problems) > 0 {
		t.Errorf("second plan: got %v, %v, want no changes and no problems", again, err)
	}

	if err := top.Apply(testContext(t), &p); err != nil {
		t.Errorf("apply the first plan again: %v", err)
	}

	if found, err := top.Verify(testContext(t)); err != nil || len(found) > 0 {
		t.Errorf("verify: got %v, %v, want no findings", found, err)
	}

	if got := countTopologyRecords(t, client, "cqrsflow.order.snapshots"); got != 1 {
		t.Errorf("got the topology was recorded %d times, want 1", got)
	}
}

func TestApplySetsConfigs(t *testing.T) {
	client, top := appliedTopology(t, singleBroker, "order")
	adm := kadm.NewClient(client)
	spoil := []kadm.AlterConfig{
		{Op: kadm.SetConfig, Name: "retention.ms", Value: new("1000")},
		{Op: kadm.SetConfig, Name: "message.timestamp.type", Value: new("CreateTime")},
	}
	if _, err := adm.AlterTopicConfigs(testContext(t), spoil, "cqrsflow.order.events"); err != nil {
		t.Fatal(err)
	}

	if found, err := top.Verify(testContext(t)); err != nil || len(found) != 2 {
		t.Errorf("verify: got %v, %v, want two findings", found, err)
	}

	p := apply(t, top)
	want := []Change{{
		Action: SetConfig, Aggregate: "order", Topic: "cqrsflow.order.events",
		Settings: map[string]string{"retention.ms": "-1", "message.timestamp.type": "LogAppendTime"},
		Was:      map[string]string{"retention.ms": "1000", "message.timestamp.type": "CreateTime"},
	}}
	if diff := cmp.Diff(want, p.Changes); diff != "" {
		t.Error(diff)
	}

	if found, err := top.Verify(testContext(t)); err != nil || len(found) > 0 {
		t.Errorf("verify after apply: got %v, %v, want no findings", found, err)
	}
}

// Adding partitions to existing topics makes Check fail, and neither Apply nor Recover accepts the change.
func TestGrownInPlace(t *testing.T) {
	client, top := appliedTopology(t, singleBroker, "order")
	adm := kadm.NewClient(client)
	if _, err := adm.UpdatePartitions(testContext(t), 6, "cqrsflow.order.events"); err != nil {
		t.Fatal(err)
	}

	checkFails(t, top, event.ErrConfig, "different partition counts", "cqrsflow.order.events has 6",
		"cqrsflow.order.commands has 4")
	if _, err := adm.UpdatePartitions(testContext(t), 6, "cqrsflow.order.commands", "cqrsflow.order.outcomes",
		"cqrsflow.order.snapshots", "cqrsflow.order.dead-letters"); err != nil {
		t.Fatal(err)
	}

	checkFails(t, top, event.ErrConfig, "have 6 partitions, but 4 were recorded", "migration")
	apply(t, top)
	if losses, err := top.Recover(testContext(t)); err != nil || len(losses) > 0 {
		t.Errorf("recover where nothing was lost: got %v, %v, want no losses", losses, err)
	}

	checkFails(t, top, event.ErrConfig, "have 6 partitions, but 4 were recorded")
}

func TestRecreatedTopic(t *testing.T) {
	for _, which := range []string{"commands", "events", "outcomes"} {
		t.Run(which, func(t *testing.T) {
			client, top := appliedTopology(t, singleBroker, "order", "customer")
			adm := kadm.NewClient(client)
			topic := "cqrsflow.order." + which
			before, err := top.Check(testContext(t))
			if err != nil {
				t.Fatal(err)
			}

			if _, err := adm.DeleteTopic(testContext(t), topic); err != nil {
				t.Fatal(err)
			}

			checkFails(t, top, event.ErrCorrupt, topic+" was deleted", "topology apply", "cqrsflow recover")
			_, err = top.Recover(testContext(t))
			checkError(t, err, event.ErrConfig, "missing topics", topic)

			p := apply(t, top)
			if len(p.Changes) != 1 || p.Changes[0].Topic != topic || p.Changes[0].Partitions != 4 ||
				len(p.Problems) != 1 {
				t.Errorf("plan: got %+v, want one created topic and one problem", p)
			}

			// Recreating the topic does not recover the log.
			checkFails(t, top, event.ErrCorrupt, topic+" was deleted and recreated", "cqrsflow recover")

			losses, err := top.Recover(testContext(t))
			if err != nil {
				t.Fatal(err)
			}

			after, err := top.Check(testContext(t))
			if err != nil {
				t.Fatal(err)
			}

			want := []Loss{
				{
					Aggregate: "order",
					Topic:     topic,
					Recorded:  partitionlog.FormatTopicID(before["order"].TopicIDs[topic]),
					Actual:    partitionlog.FormatTopicID(after["order"].TopicIDs[topic]),
				},
			}
			if diff := cmp.Diff(want, losses); diff != "" {
				t.Error(diff)
			}
			if before["order"].TopicIDs[topic] == after["order"].TopicIDs[topic] {
				t.Error("the topic ID did not change")
			}

			if losses, err := top.Recover(testContext(t)); err != nil || len(losses) > 0 {
				t.Errorf("second recovery: got %v, %v, want no losses", losses, err)
			}
		})
	}
}

// Snapshots are a cache. The recorded topology is lost with them, and apply recreates both.
func TestRecreatedSnapshotsTopic(t *testing.T) {
	client, top := appliedTopology(t, singleBroker, "order")
	if _, err := kadm.NewClient(client).DeleteTopic(testContext(t), "cqrsflow.order.snapshots"); err != nil {
		t.Fatal(err)
	}

	checkFails(t, top, event.ErrConfig, "missing topics: cqrsflow.order.snapshots")
	p := apply(t, top)
	if len(p.Changes) != 2 || p.Changes[1].Action != RecordTopology {
		t.Errorf("plan: got %+v, want the topic and its record", p)
	}

	if _, err := top.Check(testContext(t)); err != nil {
		t.Error(err)
	}
}

func TestADeletedDeadLetterTopicIsALoss(t *testing.T) {
	client := startCluster(t)
	top := New(client, singleBroker, []string{"order"})
	topics := TopicsOf("", "order")
	apply(t, top)

	deleteTopic(t, client, topics.DeadLetters)
	checkFails(t, top, event.ErrCorrupt, "topic cqrsflow.order.dead-letters was deleted")
}

func deleteTopic(t *testing.T, client *kgo.Client, name string) {
	t.Helper()
	if _, err := kadm.NewClient(client).DeleteTopic(testContext(t), name); err != nil {
		t.Fatal(err)
	}
}

// Topics that an operator created are accepted as they are, but have to be recorded once.
func TestTopicsMadeByHand(t *testing.T) {
	client := startCluster(t)
	topics := TopicsOf("", "order")
	if _, err := kadm.NewClient(client).CreateTopics(testContext(t), 3, 1, nil, topics.All()...); err != nil {
		t.Fatal(err)
	}

	top := New(client, singleBroker, []string{"order"})
	checkFails(t, top, event.ErrConfig, "never been recorded", "topology apply")
	apply(t, top)
	actual, err := top.Check(testContext(t))
	if err != nil || actual["order"].Partitions != 3 {
		t.Errorf("check: got %v, %v, want 3 partitions", actual, err)
	}

	// kfake does not have this setting, and omits it from its response.
	found, err := top.Verify(testContext(t))
	if err != nil || len(found) != len(topics.All()) {
		t.Errorf("verify: %v, %v", found, err)
	}

	for _, f := range found {
		if f.Level != Note || f.Setting != "unclean.leader.election.enable" {
			t.Errorf("verify: %v", f)
		}
	}
}

// The record is found among snapshots, tombstones, and open, committed and aborted transactions. A transactional record
// with the same key is ignored, because cqrsflow cannot have written it.
func TestRecordAmongOthers(t *testing.T) {
	client, top := appliedTopology(t, singleBroker, "order")
	topic := "cqrsflow.order.snapshots"
	writer := func(id string) *kgo.Client {
		c, err := kgo.NewClient(
			append(client.Opts(), kgo.TransactionalID(id), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(c.Close)
		if err := c.BeginTransaction(); err != nil {
			t.Fatal(err)
		}

		for i := range 50 {
			c.Produce(testContext(t), &kgo.Record{
				Topic: topic,
				Key:   fmt.Appendf(nil, "order-%d", i),
				Value: []byte("x"),
			}, nil)
		}

		c.Produce(testContext(t), &kgo.Record{
			Topic: topic,
			Key:   []byte(RecordKey),
			Value: []byte(`{"format":2,"partitions":99,"topics":{"x":"y"}}`),
		}, nil)
		if err := c.Flush(testContext(t)); err != nil {
			t.Fatal(err)
		}

		return c
	}
	if err := writer("commits").EndTransaction(testContext(t), kgo.TryCommit); err != nil {
		t.Fatal(err)
	}

	if _, err := kadm.NewClient(client).DeleteTopic(testContext(t), "cqrsflow.order.events"); err != nil {
		t.Fatal(err)
	}

	apply(t, top)
	if _, err := top.Recover(testContext(t)); err != nil {
		t.Fatal(err)
	}

	if err := writer("aborts").EndTransaction(testContext(t), kgo.TryAbort); err != nil {
		t.Fatal(err)
	}

	writer("stays-open")
	if _, err := top.Check(testContext(t)); err != nil {
		t.Error(err)
	}

	// The topics no longer match any record, so the partition is read to its end.
	if _, err := kadm.NewClient(client).DeleteTopic(testContext(t), "cqrsflow.order.events"); err != nil {
		t.Fatal(err)
	}

	checkFails(t, top, event.ErrCorrupt, "cqrsflow.order.events was deleted")
}

func TestRecordThatCannotBeRead(t *testing.T) {
	client, top := appliedTopology(t, singleBroker, "order")
	put := func(value []byte) {
		t.Helper()
		c, err := kgo.NewClient(append(slices.Clone(client.Opts()), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if err := c.ProduceSync(testContext(t), &kgo.Record{
			Topic: "cqrsflow.order.snapshots",
			Key:   []byte(RecordKey),
			Value: value,
		}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := kadm.NewClient(client).UpdatePartitions(testContext(t), 5,
		TopicsOf("", "order").All()...); err != nil {
		t.Fatal(err)
	}

	put([]byte("no JSON"))
	checkFails(t, top, event.ErrCorrupt, "!topology", "not JSON")
	put([]byte(`{"format":2}`))
	checkFails(t, top, event.ErrCorrupt, "lacks")
	put([]byte(`{"format":3}`))
	checkFails(t, top, event.ErrConfig, "format 3", "only format 2")
	put([]byte(`{"format":1}`))
	checkFails(t, top, event.ErrConfig, "format 1", "only format 2")
	put(nil)
	checkFails(t, top, event.ErrConfig, "never been recorded")
}

func TestOldBrokers(t *testing.T) {
	client := startCluster(t, kfake.MaxVersions(kversion.V3_7_0()))
	checkFails(t, New(client, singleBroker, []string{"order"}), event.ErrConfig, "too old", "Kafka 3.9")
}

// kfake advertises the features of the broker version that it emulates, so this exercises the real check.
func TestTransactionVersionLowered(t *testing.T) {
	client, top := appliedTopology(t, singleBroker, "order")
	responses, err := kadm.NewClient(client).UpdateFeatures(testContext(t), false, kadm.FeatureUpdate{
		Feature:         "transaction.version",
		MaxVersionLevel: 1,
		UpgradeType:     3,
	})
	if err != nil || responses.Error() != nil {
		t.Fatal(err, responses.Error())
	}

	if _, err := top.Check(testContext(t)); err != nil {
		t.Errorf("transactions of version 1: %v", err)
	}
}

func TestUnreachable(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}

	addr := l.Addr().String()
	l.Close()
	client, err := kgo.NewClient(kgo.SeedBrokers(addr))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	top := New(client, singleBroker, []string{"order"})
	began := time.Now()
	checkFails(t, top, event.ErrUnavailable, addr, "CQRSFLOW_KAFKA_BROKERS")
	if took := time.Since(began); took > pingTimeout+time.Second {
		t.Errorf("Check took %v, want at most the ping timeout", took)
	}

	if _, err := top.Check(t.Context()); !wire.SafeToRetry(err) {
		t.Errorf("%v is not safe to retry", err)
	}

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := top.Check(ctx); !errors.Is(err, context.Canceled) || wire.SafeToRetry(err) {
		t.Errorf("cancelled: got %v, want context.Canceled, which is not safe to retry", err)
	}
}

// An invalid configuration or an unsuitable client makes every operation fail with ErrConfig.
func TestInvalidArguments(t *testing.T) {
	client := startCluster(t)
	checkError(t, New(client, Config{Partitions: -1}, []string{"order"}).err, event.ErrConfig, "Partitions")
	checkError(t, New(client, singleBroker, nil).err, event.ErrConfig, "no aggregate type")
	checkError(t, New(client, Config{Prefix: strings.Repeat("p", 100)}, []string{strings.Repeat("a", 150)}).err,
		event.ErrConfig, "249")
	grouped, err := kgo.NewClient(append(client.Opts(), kgo.ConsumerGroup("g"))...)
	if err != nil {
		t.Fatal(err)
	}
	defer grouped.Close()
	top := New(grouped, singleBroker, []string{"order"})
	_, err = top.Check(testContext(t))
	checkError(t, err, event.ErrConfig, "without group")
	_, err = top.Plan(testContext(t))
	checkError(t, err, event.ErrConfig)
	checkError(t, top.Apply(testContext(t), &Plan{Changes: []Change{{}}}), event.ErrConfig)
}

// Kafka may reject the creation of a topic. The error names the topic and is not to be retried.
func TestCreateRejected(t *testing.T) {
	client := startCluster(t)
	top := New(client, Config{Partitions: 2, Replication: 3}, []string{"order"})
	p, err := top.Plan(testContext(t))
	if err != nil {
		t.Fatal(err)
	}

	checkError(t, top.Apply(testContext(t), &p), event.ErrConfig, "create topics", "topic cqrsflow.order.",
		"INVALID_REPLICATION_FACTOR")
}

// countTopologyRecords returns how often the topology was recorded in a topic.
func countTopologyRecords(t *testing.T, client *kgo.Client, topic string) (n int) {
	t.Helper()
	ends, err := kadm.NewClient(client).ListEndOffsets(testContext(t), topic)
	if err != nil {
		t.Fatal(err)
	}

	end, _ := ends.Lookup(topic, 0)
	c, err := kafkaclient.NewReader(client.Opts(), kgo.FetchIsolationLevel(kgo.ReadUncommitted()),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().AtStart()}}))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for at := int64(0); at < end.Offset; {
		fetches := c.PollFetches(testContext(t))
		if err := fetches.Err(); err != nil {
			t.Fatal(err)
		}

		fetches.EachRecord(func(r *kgo.Record) {
			at = r.Offset + 1
			if string(r.Key) == RecordKey {
				n++
			}
		})
	}

	return n
}

// The wait for a broker that does not respond is limited by the client's own timeouts.
func TestErrorsOfRequests(t *testing.T) {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1))
	if err != nil {
		t.Fatal(err)
	}

	kafkaserver.LimitByPartition(cluster)
	t.Cleanup(cluster.Close)
	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.RetryTimeout(time.Millisecond),
		kgo.RequestRetries(1))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	top := New(client, singleBroker, []string{"order"})
	apply(t, top)
	for _, key := range []kmsg.Key{kmsg.DescribeConfigs, kmsg.ListOffsets} {
		cluster.ControlKey(int16(key), func(kmsg.Request) (kmsg.Response, error, bool) {
			return nil, errors.New("broken"), true // closes the connection
		})
		_, err := top.Plan(testContext(t))
		checkError(t, err, event.ErrUnavailable, cluster.ListenAddrs()[0])
	}
}
