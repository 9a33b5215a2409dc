package reactors_test

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/internal/reactors"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/internal/testkit/tear"
	"github.com/cqrsflow/cqrsflow/topology"
)

// The owners that continue after a tear.
const (
	sameOwner      = "running"
	restartedOwner = "restarted"
	// replacedOwner follows an owner that could not write anything after the tear.
	replacedOwner = "replaced"
)

// transactionParts are two partitions of the target, the dead letters, and the offsets.
var transactionParts = []string{"0", "1", topology.TopicsOf("", "order").DeadLetters, tear.Offsets}

// tearCase is one way to tear the transaction of a reactor or an outbound topic.
type tearCase struct {
	isOutbound  bool
	aborted     []string
	commitFails bool
	owner       string
}

func (c tearCase) String() string {
	return fmt.Sprintf("outbound=%t,%s,commitFails=%t,%s", c.isOutbound, strings.Join(c.aborted, "+"), c.commitFails,
		c.owner)
}

// setUp returns a log with two partitions, the consumer, its target, and a function that counts the records of each
// order there.
func (c tearCase) setUp(t *testing.T) (*logtest.Log, reactors.Config, string, func() map[string]int) {
	if !c.isOutbound {
		log := logtest.New(t, 2, "order", "customer")
		cfg := config(t, log)
		cfg.BeginAt = consumers.Start
		count := func() map[string]int { return countByID(commands(t, log)) }
		return log, cfg, topology.TopicsOf("", "customer").Commands, count
	}

	// The two partitions of the log can arrive in separate polls. With the stream as the key, each of them would write
	// to only one partition of the target, and no transaction would have all parts.
	f := newOutboundFixture(t, func(e *event.Recorded, rec *kgo.Record) error {
		rec.Key = []byte("invoice of " + e.Stream)
		return nil
	})
	f.createTopic(2, nil)
	return f.Log, f.cfg, publicTopic, func() map[string]int {
		counts := map[string]int{}
		for _, rec := range f.records() {
			counts[string(rec.Key)]++
		}

		return counts
	}
}

func (c tearCase) run(t *testing.T) {
	t.Parallel()
	const orders = 14
	log, cfg, target, count := c.setUp(t)

	// The partition with the bad event is one batch, so it arrives in one poll and causes all parts of a transaction.
	log.Append(t, "order", append(paidOrders(0, orders), logtest.Raw("bad", "order.v1.OrderPaid", []byte{0xff}))...)

	var repairs atomic.Int32
	cfg.OnRepair = func() { repairs.Add(1) }
	cfg.DeadLetterPollInterval = 50 * time.Millisecond
	r := c.tear(t, log, cfg, target)

	// Later events in both partitions show that the consumer has dealt with the tear.
	log.Append(t, "order", paidOrders(orders, 2*orders)...)
	poll.Until(t, "each order has a record", func() bool { return len(count()) == 2*orders })
	poll.Until(t, "the dead letter is stored", func() bool {
		count := 0
		err := r.EachJob(t.Context(), func(jobs.Job) { count++ })
		return err == nil && count == 1
	})

	// This is the one exception in docs/concepts/durability.md.
	if c.owner == replacedOwner && slices.Contains(c.aborted, tear.Offsets) {
		return
	}

	for id, records := range count() {
		assert.Equal(t, 1, records, "the records of %s", id)
	}

	isPlainAbort := c.commitFails && len(c.aborted) == len(transactionParts)
	assert.Equal(t, isPlainAbort, repairs.Load() == 0, "%d repairs were reported", repairs.Load())
}

// tear tears the first transaction, and returns the owner that continues.
func (c tearCase) tear(t *testing.T, log *logtest.Log, cfg reactors.Config, target string) *reactors.Reactor {
	var isDead atomic.Bool
	injector := tear.New(log.Admin)
	done := injector.Arm(tear.Plan{
		Matches: func(_ string, partitions kadm.TopicsSet) bool {
			t.Logf("a transaction writes to %v", partitions.Sorted())
			return len(partitions) == 2 && len(partitions[target]) == 2
		},
		Aborts: func(topic string, partition int32) bool {
			return slices.Contains(c.aborted, topic) ||
				(topic == target && slices.Contains(c.aborted, fmt.Sprint(partition)))
		},
		CommitFails: c.commitFails,
		Then:        func() { isDead.Store(c.owner == replacedOwner) },
	})

	first := cfg
	first.Client = append(log.Client(), tear.Dialer(func(frame []byte) error {
		key, _ := tear.Header(frame)
		isWrite := key == kmsg.AddPartitionsToTxn || key == kmsg.Produce || key == kmsg.OffsetCommit
		if isDead.Load() && isWrite {
			return net.ErrClosed
		}

		injector.Observe(frame)
		return nil
	}))
	r, stop := start(t, first)
	tear.Await(t, done)
	if c.owner == sameOwner {
		return r
	}

	stop()
	if c.owner == replacedOwner {
		cfg.Instance = "successor"
	}

	r, _ = start(t, cfg)
	return r
}

// TestEveryTearIsFinished has all combinations.
func TestATornTransactionIsFinished(t *testing.T) {
	t.Parallel()
	for _, c := range []tearCase{
		{aborted: []string{"1"}, owner: replacedOwner},
		{aborted: []string{"1", tear.Offsets}, owner: sameOwner, commitFails: true},
		{aborted: []string{tear.Offsets}, owner: sameOwner, isOutbound: true},
	} {
		t.Run(c.String(), c.run)
	}
}

func TestATornRepairIsFinished(t *testing.T) {
	t.Parallel()
	f := newOutboundFixture(t, nil)
	f.createTopic(2, nil)
	f.pay(8, 3)

	injector := tear.New(f.client)
	f.cfg.Client = append(f.Client(), injector.Option())
	injector.Arm(tear.Plan{Matches: tear.Writing(publicTopic), Aborts: tear.In(publicTopic)})
	second := injector.Arm(tear.Plan{
		Matches:     tear.Writing(publicTopic),
		Aborts:      func(_ string, partition int32) bool { return partition == 0 },
		CommitFails: true,
	})
	start(t, f.cfg)
	tear.Await(t, second)
	f.pay(8, 1)
	f.assertPublished(versions(8, 1, 4))
}

// The receipt of one transaction cannot list so many partitions.
func TestAnOutboundTopicWithManyPartitions(t *testing.T) {
	t.Parallel()
	const streams = 2000
	f := newOutboundFixture(t, nil)
	f.cfg.BatchRecords = streams
	f.createTopic(900, nil)
	f.pay(streams, 1)
	r, _ := start(t, f.cfg)
	poll.Until(t, "all events are published", func() bool { return r.Status().Published == streams })
	assert.Len(t, f.records(), streams)
}
