package processor

import (
	"context"
	"encoding/binary"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/devserver/kafkaserver"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/producer/internal/publisher"
	"github.com/cqrsflow/cqrsflow/topology"
)

// lossEnv is a testEnv with a recorded topology. Its brokers store their data on disk, so that they can lose some of
// it.
type lossEnv struct {
	*testEnv
	data string
	opts []kfake.Opt
	adm  *kadm.Client
	top  *topology.Topology
	// recorded are the recorded topic IDs, as a starting process reads them.
	recorded map[string][16]byte

	// restarting makes clients wait while the brokers restart. A failed dial would end a processor's session, so the
	// duration of the restart would decide whether a transaction or a restore detects a loss.
	restarting *sync.RWMutex
}

func newLossEnv(t *testing.T) *lossEnv {
	t.Helper()
	t.Parallel()
	data := t.TempDir()
	network := &kfake.VirtualNetwork{} // so that no other process takes the port while the brokers are down
	opts := []kfake.Opt{
		kfake.NumBrokers(1),
		kfake.Ports(9092),
		kfake.ListenFn(network.Listen),
		kfake.DataDir(data),
		kfake.BrokerConfigs(map[string]string{"group.initial.rebalance.delay.ms": "0"}),
	}
	cluster, err := kfake.NewCluster(opts...)
	if err != nil {
		t.Fatal(err)
	}

	kafkaserver.LimitByPartition(cluster)
	restarting := new(sync.RWMutex)
	kafka := []kgo.Opt{
		kgo.SeedBrokers(cluster.ListenAddrs()...),
		kgo.DisableClientMetrics(),
		kgo.Dialer(func(ctx context.Context, protocol, address string) (net.Conn, error) {
			restarting.RLock()
			defer restarting.RUnlock()
			return network.DialContext(ctx, protocol, address)
		}),
		kgo.MetadataMinAge(10 * time.Millisecond),
	}
	l := &lossEnv{
		testEnv: &testEnv{t: t, cluster: cluster, kafka: kafka, partitions: 1, dir: t.TempDir(), typ: accountType()},
		data:    data,
		opts:    opts,

		restarting: restarting,
	}
	t.Cleanup(func() { l.cluster.Close() })
	l.connect()
	l.apply()
	l.check()
	return l
}

// connect creates new clients, without connections from before the brokers were restarted.
func (l *lossEnv) connect() {
	l.t.Helper()
	cl, err := kgo.NewClient(l.kafka...)
	if err != nil {
		l.t.Fatal(err)
	}

	l.t.Cleanup(cl.Close)
	l.adm = kadm.NewClient(cl)
	l.top = topology.New(cl, topology.Config{Partitions: 1, Replication: 1}, []string{"account"})
}

func (l *lossEnv) apply() {
	l.t.Helper()
	plan, err := l.top.Plan(l.context(20 * time.Second))
	if err == nil {
		err = l.top.Apply(l.context(20*time.Second), &plan)
	}
	if err != nil {
		l.t.Fatal(err)
	}
}

// check runs Topology.Check, as a starting process does.
func (l *lossEnv) check() {
	l.t.Helper()
	actual, err := l.top.Check(l.context(20 * time.Second))
	if err != nil {
		l.t.Fatal(err)
	}

	l.recorded = actual["account"].TopicIDs
}

// recover recovers the log while no processor runs.
func (l *lossEnv) recover(named ...string) []topology.Loss {
	l.t.Helper()
	lost, err := l.top.Recover(l.context(20*time.Second), named...)
	if err != nil {
		l.t.Fatal(err)
	}

	l.check()
	return lost
}

func (l *lossEnv) delete(topics ...string) {
	l.t.Helper()
	if _, err := l.adm.DeleteTopics(l.context(20*time.Second), topics...); err != nil {
		l.t.Fatal(err)
	}
}

// expireOutcomes deletes the outcomes and the receipt of their offset, which would otherwise reveal a loss first.
func (l *lossEnv) expireOutcomes() {
	l.t.Helper()
	require.NoError(l.t, l.cluster.DeleteRecords(accountTopics.Outcomes, 0, l.end(accountTopics.Outcomes)))

	var decided kadm.Offsets
	decided.AddOffset(accountTopics.Commands, 0, l.end(accountTopics.Commands), -1)
	require.NoError(l.t, l.adm.CommitAllOffsets(l.t.Context(), topology.ProcessorGroup(topology.DefaultPrefix),
		decided))
}

// detectLosses configures a processor with frequent snapshot rounds, frequent checks and the recorded topic IDs.
func (l *lossEnv) detectLosses(c *Config) {
	frequentRounds(c)
	c.CheckInterval = 20 * time.Millisecond
	c.TopicIDs = l.recorded
}

// awaitStopped waits until the partition has stopped, and returns the reason.
func (l *lossEnv) awaitStopped(p *Processor) string {
	l.t.Helper()
	why := ""
	l.await(p, func(p Partition) bool {
		if p.State == stopped {
			why = p.Err.Error()
		}

		return p.State == stopped
	})
	return why
}

func (l *lossEnv) awaitServing(p *Processor) {
	l.t.Helper()
	l.await(p, func(p Partition) bool { return p.State == serving })
}

func (l *lossEnv) end(topic string) int64 {
	l.t.Helper()
	end, err := partitionlog.Ends(l.context(10*time.Second), l.adm, 0, topic)
	if err != nil {
		l.t.Fatal(err)
	}

	return end[topic]
}

// fill sends 40 deposits to five streams and waits for each outcome, so that snapshot rounds run in between.
func (l *lossEnv) fill(p *publisher.KafkaTransport) {
	l.t.Helper()
	for i := range 40 {
		if o := l.do(p, command("s"+strconv.Itoa(i%5), "deposit"), amount(1)); o.Kind != event.Accepted {
			l.t.Fatalf("got %+v, want Accepted", o)
		}
	}
}

// archivedStores returns the folders of the stores that were renamed after a loss.
func (l *lossEnv) archivedStores() []string {
	l.t.Helper()
	found, err := filepath.Glob(filepath.Join(l.dir, "account", "0.lost-*"))
	if err != nil {
		l.t.Fatal(err)
	}

	return found
}

// backUp copies a partition's files while the brokers are down. cutBack puts them back later, as if a broker's disk had
// been restored from a backup.
func (l *lossEnv) backUp(topic string) (cutBack func()) {
	l.t.Helper()
	dir := filepath.Join(l.data, "partitions", topic+"-0")
	saved := filepath.Join(l.t.TempDir(), "saved")
	l.restart(func() {
		if err := os.CopyFS(saved, os.DirFS(dir)); err != nil {
			l.t.Fatal(err)
		}
	})
	return func() {
		l.restart(func() {
			if err := os.RemoveAll(dir); err != nil {
				l.t.Fatal(err)
			}

			if err := os.CopyFS(dir, os.DirFS(saved)); err != nil {
				l.t.Fatal(err)
			}

			if err := os.Remove(filepath.Join(l.data, "seq_windows.json")); err != nil && !os.IsNotExist(err) {
				l.t.Fatal(err)
			}
		})
	}
}

// restart stops the brokers, calls between, and starts them again on the same port.
func (l *lossEnv) restart(between func()) {
	l.t.Helper()
	l.replaceCluster(between)
	l.connect()
}

func (l *lossEnv) replaceCluster(between func()) {
	l.t.Helper()
	l.restarting.Lock()
	defer l.restarting.Unlock()

	l.cluster.Close()
	between()
	var err error
	if l.cluster, err = kfake.NewCluster(l.opts...); err != nil {
		l.t.Fatal(err)
	}

	kafkaserver.LimitByPartition(l.cluster)
}

// publishWithoutID publishes a deposit without a command ID, and checks its offset.
func (l *lossEnv) publishWithoutID(at int64, n int) {
	l.t.Helper()
	cl, err := kgo.NewClient(append(l.kafka, kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	if err != nil {
		l.t.Fatal(err)
	}
	defer cl.Close()
	r := &kgo.Record{
		Topic:   accountTopics.Commands,
		Key:     []byte("s0"),
		Value:   amount(n),
		Headers: []kgo.RecordHeader{{Key: "ce_type", Value: []byte("account.v1.deposit")}},
	}
	if err := cl.ProduceSync(l.context(10*time.Second), r).FirstErr(); err != nil {
		l.t.Fatal(err)
	}
	if r.Offset != at {
		l.t.Fatalf("the command has offset %d, want %d", r.Offset, at)
	}
}

// writeAborted writes n events in a transaction and aborts it.
func (l *lossEnv) writeAborted(n int) {
	l.t.Helper()
	cl, err := kgo.NewClient(
		append(l.kafka, kgo.TransactionalID("aborts"), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	if err != nil {
		l.t.Fatal(err)
	}
	defer cl.Close()
	if err := cl.BeginTransaction(); err != nil {
		l.t.Fatal(err)
	}

	for range n {
		cl.Produce(context.Background(), &kgo.Record{
			Topic: accountTopics.Events,
			Key:   []byte("s0"),
			Value: []byte("x"),
		}, nil)
	}

	if err := cl.Flush(l.context(10 * time.Second)); err != nil {
		l.t.Fatal(err)
	}

	if err := cl.EndTransaction(l.context(10*time.Second), kgo.TryAbort); err != nil {
		l.t.Fatal(err)
	}
}

// failOutOfOrder makes the broker reject the events of the current transactional producer as out of order. The broker
// accepts events of the next epoch.
func (l *lossEnv) failOutOfOrder() {
	l.t.Helper()
	var rejectedEpoch atomic.Int32
	rejectedEpoch.Store(-1)
	l.cluster.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		l.cluster.KeepControl()
		r := req.(*kmsg.ProduceRequest)
		if !slices.ContainsFunc(r.Topics, func(t kmsg.ProduceRequestTopic) bool {
			return t.TopicID == l.recorded[accountTopics.Events]
		}) {
			return nil, nil, false
		}

		const epochAt = 51 // offset of the producer's epoch in a batch, KIP-98
		epoch := int32(binary.BigEndian.Uint16(r.Topics[0].Partitions[0].Records[epochAt:]))
		rejectedEpoch.CompareAndSwap(-1, epoch)
		if epoch != rejectedEpoch.Load() {
			return nil, nil, false
		}

		return produceFailure(r, kerr.OutOfOrderSequenceNumber), nil, true
	})
}
