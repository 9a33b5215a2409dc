package processor

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/kafka/txn"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/topology"
)

// longSession configures a member with a long session timeout.
func longSession(c *Config) {
	c.SessionTimeout = 4 * time.Minute
	c.TransactionTimeout = time.Second
}

// secondProcess returns an option that configures a second process.
func secondProcess(l *testEnv) func(*Config) {
	dir := l.t.TempDir()
	return func(c *Config) { c.Instance, c.Dir = "another", dir }
}

// member returns a client in the processor's group, which dies without leaving it when ctx ends.
func (l *testEnv) member(ctx context.Context, p *Processor, opts ...kgo.Opt) *kgo.Client {
	l.t.Helper()
	cl, err := kgo.NewClient(append(append([]kgo.Opt{
		kgo.WithContext(ctx),
		kgo.ConsumerGroup(p.cfg.group),
		kgo.ConsumeTopics(accountTopics.Commands),
		kgo.Balancers(kgo.CooperativeStickyBalancer()),
		kgo.SessionTimeout(4 * time.Minute),
		kgo.RebalanceTimeout(4 * time.Minute),
		kgo.HeartbeatInterval(10 * time.Millisecond),
	}, l.kafka...), opts...)...)
	if err != nil {
		l.t.Fatal(err)
	}

	return cl
}

// A member that is removed from the group while it is still running commits nothing more, not even the transaction that
// it was committing. Every command still has its events exactly once.
func TestRemovedRunningMemberCannotCommit(t *testing.T) {
	const removals = 5
	l := newTestEnv(t, 2)
	var aborted, removed atomic.Int32
	count := func(c *Config) {
		c.Logger = quiet
		c.Hooks.Transaction = func(_ int, _ time.Duration, committed bool) {
			if !committed {
				aborted.Add(1)
			}
		}
	}
	l.startProcessor(count)
	l.startProcessor(count, secondProcess(l))
	p := l.publisher()
	l.sendDeposits(p, "calm", 10)
	before := aborted.Load()
	cl, err := kgo.NewClient(l.kafka...)
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	l.cluster.ControlKey(int16(kmsg.TxnOffsetCommit), func(r kmsg.Request) (kmsg.Response, error, bool) {
		l.cluster.KeepControl()
		c := r.(*kmsg.TxnOffsetCommitRequest)
		if removed.Add(1) <= removals {
			l.cluster.SleepControl(func() {
				if err := txn.Remove(l.context(10*time.Second), cl, c.Group, "test", c.MemberID); err != nil {
					t.Error(err)
				}
			})
		}

		return nil, nil, false
	})
	commands := 10
	for round := 0; removed.Load() < removals; round++ {
		l.sendDeposits(p, fmt.Sprint("storm", round), 20)
		commands += 20
	}

	if n := aborted.Load() - before; n < removals {
		t.Errorf("%d transactions were aborted, although %d were committed by members that had been removed",
			n, removals)
	}

	l.checkExactlyOnce(commands)
}

// When one member has died and another one joins, the remaining members continue without waiting for the dead member's
// session timeout.
func TestMissingMember(t *testing.T) {
	l := newTestEnv(t, 2)
	first, _ := l.startProcessor(longSession)
	poll.Until(t, "the processor serves all partitions", func() bool { return served(first) == 2 })
	ctx, kill := context.WithCancel(t.Context())
	defer kill()
	assigned := make(chan struct{})
	dead := l.member(ctx, first, kgo.RebalanceTimeout(time.Second+rejoinTimeout),
		kgo.OnPartitionsAssigned(func(_ context.Context, _ *kgo.Client, got map[string][]int32) {
			if len(got) > 0 {
				close(assigned)
			}
		}))
	defer dead.Close()
	<-assigned
	poll.Until(t, "the members share the partitions", func() bool { return served(first) == 1 })
	mine, _, _ := first.Status()
	kill()
	l.startProcessor(longSession, secondProcess(l))
	stream := "s0"
	for n := 1; topology.PartitionOf(event.StreamID(stream), 2) != mine[0].Number; n++ {
		stream = fmt.Sprint("s", n)
	}

	pub := l.publisher()
	for n := range 20 { // some before the rebalance, some during it
		l.do(pub, command(stream, "deposit"), amount(n))
	}
}

// A processor can stop while a rebalance waits for another member. It does not wait for the rebalance, and it leaves
// the group.
func TestEndWhileTheGroupWaits(t *testing.T) {
	l := newTestEnv(t, 3)
	var joins atomic.Int64
	var mine atomic.Value // the processor's member ID
	l.cluster.ControlKey(int16(kmsg.JoinGroup), func(r kmsg.Request) (kmsg.Response, error, bool) {
		l.cluster.KeepControl()
		if r.(*kmsg.JoinGroupRequest).MemberID == mine.Load() {
			joins.Add(1)
		}

		return nil, nil, false
	})
	p, stop := l.startProcessor(longSession)
	poll.Until(t, "the processor serves all partitions", func() bool { return served(p) == 3 })
	cl, err := kgo.NewClient(l.kafka...)
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	members := func() (ids []string) {
		groups, err := kadm.NewClient(cl).DescribeGroups(t.Context(), p.cfg.group)
		if err != nil {
			t.Fatal(err)
		}

		for _, m := range groups[p.cfg.group].Members {
			ids = append(ids, m.MemberID)
		}

		return ids
	}
	mine.Store(members()[0])
	ctx, kill := context.WithCancel(t.Context())
	assigned := make(chan struct{})
	deaf := l.member(ctx, p, kgo.OnPartitionsAssigned(func(_ context.Context, _ *kgo.Client, got map[string][]int32) {
		if len(got) > 0 {
			close(assigned)
			<-ctx.Done() // it does not rejoin the group
		}
	}))
	defer deaf.Close()
	defer kill() // before closing them, or they would wait for each other
	<-assigned
	poll.Until(t, "the members share the partitions", func() bool { return served(p) == 2 })
	before := joins.Load()
	other := l.member(ctx, p)
	defer other.Close()
	defer kill()
	poll.Until(t, "the processor waits for the group", func() bool { return joins.Load() > before })
	pub := l.publisher()
	for n := range 10 { // these commands cannot be committed
		if _, err := pub.Publish(t.Context(), command(fmt.Sprint("s", n), "deposit"), "account", record.JSON,
			amount(n)); err != nil {
			t.Fatal(err)
		}
	}

	ended := make(chan struct{})
	go func() {
		defer close(ended)
		stop()
	}()
	select {
	case <-ended:
	case <-time.After(30 * time.Second):
		t.Fatal("the processor waits for the group")
	}

	if left := members(); slices.Contains(left, mine.Load().(string)) {
		t.Errorf("the stopped processor is still a member of the group: %v", left)
	}
}
