package runner_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/event"
	customerv1 "github.com/cqrsflow/cqrsflow/examples/shop/customer/v1"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/topology"
)

// jointSink is a memorySink that applies several partitions at once and records the order of all events.
type jointSink struct {
	*memorySink
	mu     sync.Mutex
	order  []event.StreamID
	widest int // the most partitions in one step
}

func newJointSink() *jointSink { return &jointSink{memorySink: newMemorySink()} }

func (j *jointSink) Open(ctx context.Context, p readmodel.Partition) (runner.Session, error) {
	s, err := j.memorySink.Open(ctx, p)
	return jointSession{s, j}, err
}

type jointSession struct {
	runner.Session
	of *jointSink
}

func (s jointSession) Apply(ctx context.Context, b *readmodel.Batch) error {
	return s.of.ApplyAll(ctx, []runner.Step{{Session: s, Batch: b}})
}

// ApplyAll is atomic if the only failures are an error of the before hook or a moved checkpoint.
func (j *jointSink) ApplyAll(ctx context.Context, steps []runner.Step) error {
	for _, s := range steps {
		if j.before != nil {
			if err := j.before(ctx, s.Batch); err != nil {
				return err
			}
		}
	}

	j.mu.Lock()
	defer j.mu.Unlock()
	for _, s := range steps {
		fenced := false
		j.edit(s.Batch.Partition.String(), func(st *partitionState) {
			fenced = st.found && st.checkpoint != s.Batch.From
		})
		if fenced {
			return wire.ErrFenced
		}
	}

	for _, s := range steps {
		if err := s.Session.(jointSession).Session.(*memorySession).store(s.Batch); err != nil {
			return err
		}
	}

	for _, e := range runner.Merge(steps).Events {
		j.order = append(j.order, e.Stream)
	}

	j.widest = max(j.widest, len(steps))
	return nil
}

// expect waits for the wanted number of events, and checks the order of their streams.
func (j *jointSink) expect(t *testing.T, want []event.StreamID) {
	t.Helper()
	poll.Until(t, "all events are applied", func() bool { return j.count() >= len(want) })
	j.mu.Lock()
	defer j.mu.Unlock()
	for i, id := range want {
		if j.order[i] != id {
			t.Fatalf("event %d belongs to the stream %s, want %s", i, j.order[i], id)
		}
	}
}

func orderedConfig(t *testing.T, log *logtest.Log, sink runner.Sink) runner.Config {
	cfg := config(t, log, sink)
	cfg.Ordered = true
	cfg.Aggregates = logtest.Types(t, "order", "customer")
	return cfg
}

// appendAlternating appends some orders and then a customer, n times, and returns the streams in that order.
func appendAlternating(t *testing.T, log *logtest.Log, from, n int) (streams []event.StreamID) {
	for i := from; i < from+n; i++ {
		var some []logtest.Command
		for j := range 1 + i%3*40 {
			some = append(some, placed(fmt.Sprint("o-", i, "-", j)))
		}

		events := log.Append(t, "order", some...)
		for _, e := range append(events,
			log.Append(t, "customer", logtest.One(fmt.Sprint("c-", i), &customerv1.PurchaseRecorded{}))...) {
			streams = append(streams, e.Stream)
		}
	}

	return streams
}

// streamIn returns a stream ID that starts with name and belongs to the partition.
func streamIn(log *logtest.Log, partition int32, name string) string {
	for topology.PartitionOf(name, log.Partitions) != partition {
		name += "x"
	}

	return name
}

func TestOrderedMergesPartitionsAndAggregates(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 4, "order", "customer")
	want := appendAlternating(t, log, 0, 30)
	sink := newJointSink()
	var down atomic.Bool
	sink.before = func(context.Context, *readmodel.Batch) error {
		if down.Load() {
			return event.ErrUnavailable
		}

		return nil
	}
	cfg := orderedConfig(t, log, sink)
	cfg.BatchRecords, cfg.QueueBytes = 7, 16<<10
	r, _ := start(t, cfg)
	sink.expect(t, want) // a backlog
	want = append(want, appendAlternating(t, log, 30, 10)...)
	sink.expect(t, want) // live
	down.Store(true)
	want = append(want, appendAlternating(t, log, 40, 20)...)
	poll.Until(t, "a partition is retrying", func() bool {
		return slices.ContainsFunc(r.Status().Partitions, func(p runner.PartitionStatus) bool {
			return p.State == runner.Retrying
		})
	})
	down.Store(false)
	sink.expect(t, want) // after an outage
	awaitStates(t, r, slices.Repeat([]runner.State{runner.Live}, 8)...)
}

// An event waits for a partition that cannot be opened, and for a partition whose records are late.
func TestOrderedWaitsForEveryPartition(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 2, "order", "customer")
	first := streamIn(log, 0, "first")
	second := streamIn(log, 1, "second")
	log.Append(t, "order", placed(first))
	log.Append(t, "order", placed(second))
	sink := newJointSink()
	var attempts atomic.Int32
	sink.onOpen = func(p readmodel.Partition) error {
		if p.String() == partition0 && attempts.Add(1) < 8 {
			return errors.New("no leader")
		}

		return nil
	}
	r, _ := start(t, orderedConfig(t, log, sink))
	sink.expect(t, []event.StreamID{event.StreamID(first), event.StreamID(second)})

	// A transaction that is still open on one partition has the earlier event.
	third := streamIn(log, 0, "third")
	fourth := streamIn(log, 1, "fourth")
	commit := log.Begin(t, "order", placed(third))
	listed := make(chan struct{})
	log.Cluster.ControlKey(int16(kmsg.ListOffsets), func(kmsg.Request) (kmsg.Response, error, bool) {
		log.Cluster.DropControl()
		close(listed)
		return nil, nil, false
	})
	log.Append(t, "order", placed(fourth))
	<-listed
	for range 3 { // gives the runner time to apply the event too early
		log.Abort(t, "customer", logtest.One("c", &customerv1.PurchaseRecorded{}))
	}

	commit()
	sink.expect(t, []event.StreamID{
		event.StreamID(first), event.StreamID(second), event.StreamID(third),
		event.StreamID(fourth),
	})
	awaitReady(t, r)
}

// If a wrong clock dates an event in the future, neither the event nor its partition waits for all other events.
func TestOrderedIgnoresTimesFarInTheFuture(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 2, "order", "customer")
	var want []event.StreamID
	for i, name := range []string{
		streamIn(log, 0, "a"), streamIn(log, 0, "wrong"), streamIn(log, 0, "b"), streamIn(log, 1, "c"),
		streamIn(log, 0, "d"),
	} {
		c := placed(name)
		c.Recorded = time.Now().Add(time.Duration(i) * time.Second)
		switch i {
		case 0:
			c.Recorded = logtest.Epoch
		case 1:
			c.Recorded = time.Now().AddDate(70, 0, 0)
		}

		want = append(want, log.Append(t, "order", c)[0].Stream)
	}

	sink := newJointSink()
	start(t, orderedConfig(t, log, sink))
	sink.expect(t, want)
}

func TestOrderedHasOneMemberAtATime(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 4, "order", "customer")
	sink := newJointSink()
	cfg := orderedConfig(t, log, sink)
	first, stop := start(t, cfg)
	awaitReady(t, first)
	var others []*runner.Runner
	for range 2 {
		r, _ := start(t, cfg)
		others = append(others, r)
	}

	for _, r := range others {
		awaitReady(t, r)
	}

	want := appendAlternating(t, log, 0, 5)
	sink.expect(t, want)
	owned := func(r *runner.Runner) int { return len(r.Status().Partitions) }
	if owned(first) != 8 || owned(others[0])+owned(others[1]) != 0 {
		t.Errorf("the members have %d, %d and %d partitions, want 8, 0 and 0",
			owned(first), owned(others[0]), owned(others[1]))
	}

	stop()
	sink.expect(t, append(want, appendAlternating(t, log, 5, 5)...))
	if owned(others[0])*owned(others[1]) != 0 {
		t.Errorf("after a takeover, the members have %d and %d partitions, want all in one member",
			owned(others[0]), owned(others[1]))
	}
}

// Partitions share a step, but a failing partition retries alone. A rejected event is dead-lettered in its own
// partition.
func TestJointSinkIsolatesFailures(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 4, "order")
	sink := newJointSink()
	var broken atomic.Bool
	rejected := event.StreamID(streamIn(log, 1, "refused"))
	sink.before = func(_ context.Context, b *readmodel.Batch) error {
		if i := slices.IndexFunc(b.Events, func(e event.Recorded) bool { return e.Stream == rejected }); i >= 0 {
			return readmodel.Reject(&b.Events[i], errors.New("no"))
		}
		if broken.Load() && b.Partition.Number == 2 {
			return errors.New("a bug")
		}

		return nil
	}
	r, _ := start(t, config(t, log, sink))
	awaitReady(t, r)
	broken.Store(true)
	log.Append(t, "order", append(orders(0, 40), placed(string(rejected)))...)
	awaitStates(t, r, runner.Live, runner.Live, runner.Retrying, runner.Live)
	poll.Until(t, "the other partitions continue, and the event is dead-lettered", func() bool {
		p := r.Status().Partitions
		return p[0].Lag+p[1].Lag+p[3].Lag == 0 && len(sink.deadLetters("order.events/1")) == 1
	})
	broken.Store(false)
	poll.Until(t, "all are applied", func() bool { return sink.count() == 80 })
	for i := 40; ; i += 10 {
		log.Append(t, "order", orders(i, i+10)...)
		poll.Until(t, "all are applied", func() bool { return sink.count() == 2*(i+10) })
		sink.mu.Lock()
		widest := sink.widest
		sink.mu.Unlock()
		if widest > 1 {
			break
		} else if i > 500 {
			t.Fatal("partitions never share a step")
		}
	}
}

// fetchCounter is a client hook that counts fetched records, except for control records.
type fetchCounter struct{ atomic.Int64 }

func (f *fetchCounter) OnFetchRecordBuffered(r *kgo.Record) {
	if !r.Attrs.IsControl() {
		f.Add(1)
	}
}

// Runners that keep up share one fetch of each record. A stuck runner leaves the shared feed and rejoins it later.
func TestRunnersShareTheFetch(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 2, "order")
	var records fetchCounter
	client := append(log.Client(), kgo.WithHooks(&records))
	var stuck sync.RWMutex
	var shared *runner.Feed
	sinks := []*memorySink{newMemorySink(), newMemorySink(), newMemorySink()}
	sinks[2].before = func(context.Context, *readmodel.Batch) error {
		stuck.RLock()
		defer stuck.RUnlock()
		return nil
	}
	for i, sink := range sinks {
		cfg := config(t, log, sink)
		if shared == nil {
			shared = runner.NewFeed(client, cfg.Logger)
		}

		cfg.Name = fmt.Sprint("test", i)
		cfg.Client = client
		cfg.SharedFeed = shared
		cfg.QueueBytes = 32 << 10
		r, _ := start(t, cfg)
		awaitReady(t, r)
	}

	n := 0
	// once appends two events, and reports whether they were fetched only once.
	once := func(sinks ...*memorySink) bool {
		before := records.Load()
		log.Append(t, "order", orders(n, n+1)...)
		n++
		for _, sink := range sinks {
			poll.Until(t, "they are applied", func() bool { return sink.count() == 2*n })
		}

		return records.Load() == before+2
	}
	poll.Until(t, "the fetch is shared", func() bool { return once(sinks...) })
	stuck.Lock()
	for range 100 {
		once(sinks[:2]...)
	}
	stuck.Unlock()
	poll.Until(t, "the fetch is shared again", func() bool { return once(sinks...) })
	for _, sink := range sinks {
		requireAppliedOnce(t, sink, 0, n)
	}
}

// A crash of the store has undone the last transaction. No event of another partition may be applied before that
// transaction is repeated.
func TestOrderedRepeatsAnUndoneTransactionFirst(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 2, "order", "customer")
	first := streamIn(log, 0, "first")
	second := streamIn(log, 0, "second")
	third := streamIn(log, 1, "third")
	sink := newJointSink()
	start(t, orderedConfig(t, log, sink))
	log.Append(t, "order", placed(first))
	sink.expect(t, []event.StreamID{event.StreamID(first)})
	var before readmodel.Checkpoint
	sink.edit(partition0, func(s *partitionState) { before = s.checkpoint })
	log.Append(t, "order", placed(second))
	sink.expect(t, []event.StreamID{event.StreamID(first), event.StreamID(second)})
	sink.mu.Lock()
	sink.edit(partition0, func(s *partitionState) {
		s.checkpoint, sink.order = before, sink.order[:1]
		delete(sink.memorySink.mu.applied, event.StreamID(second))
	})
	sink.mu.Unlock()
	log.Append(t, "order", placed(third))
	sink.expect(t, []event.StreamID{event.StreamID(first), event.StreamID(second), event.StreamID(third)})
}

// An event of an unknown type stops all partitions, so that no later event is applied before it.
func TestOrderedStopsAsAWhole(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 2, "order", "customer")
	log.Append(t, "order", placed(streamIn(log, 1, "before")),
		logtest.Raw(streamIn(log, 0, "new"), "order.v9.Unheard", []byte("x")), placed(streamIn(log, 1, "after")),
		placed(streamIn(log, 0, "last")))
	sink := newJointSink()
	r, stop := start(t, orderedConfig(t, log, sink))
	awaitStates(t, r, runner.Live, runner.Live, runner.Stopped, runner.Live)
	stop()
	if sink.count() != 1 {
		t.Errorf("events of %v were applied, want only the first event", sink.order)
	}
}

// After an event from a slightly fast clock, the runner still checks the other partitions before it applies later
// events.
func TestOrderedChecksPartitionsAgainAfterAFastClock(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 3, "order", "customer")
	var want []event.StreamID
	next := func(partition int32, ahead time.Duration) logtest.Command {
		c := placed(streamIn(log, partition, fmt.Sprint("o", len(want))))
		c.Recorded = time.Now().Add(ahead)
		want = append(want, event.StreamID(c.Stream))
		return c
	}
	sink := newJointSink()
	start(t, orderedConfig(t, log, sink))
	log.Append(t, "order", next(0, 50*time.Second))
	sink.expect(t, want)
	commit := log.Begin(t, "order", next(1, 0))
	log.Append(t, "order", next(2, time.Second))
	for range 5 { // gives the runner time to apply the event too early
		log.Abort(t, "customer", logtest.One("c", &customerv1.PurchaseRecorded{}))
	}

	commit()
	sink.expect(t, want)
}
