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

	"github.com/cqrsflow/cqrsflow/consumers/runner"
	"github.com/cqrsflow/cqrsflow/event"
	customerv1 "github.com/cqrsflow/cqrsflow/examples/shop/customer/v1"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/topology"
)

// joint is a memory that takes several partitions at once, and records the order of all streams' events.
type joint struct {
	*memory
	mu     sync.Mutex
	order  []event.StreamID
	widest int // the most partitions in one step
}

func newJoint() *joint { return &joint{memory: newMemory()} }

func (j *joint) Open(ctx context.Context, p runner.Partition) (runner.Session, error) {
	s, err := j.memory.Open(ctx, p)
	return jointSession{s, j}, err
}

type jointSession struct {
	runner.Session
	of *joint
}

func (s jointSession) Apply(ctx context.Context, b *runner.Batch) error {
	return s.of.ApplyAll(ctx, []runner.Step{{Session: s, Batch: b}})
}

// ApplyAll is atomic as long as only the hook before fails, or a checkpoint has moved.
func (j *joint) ApplyAll(ctx context.Context, steps []runner.Step) error {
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
		j.edit(s.Batch.Partition.String(), func(st *stored) { fenced = st.found && st.checkpoint != s.Batch.From })
		if fenced {
			return event.ErrFenced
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

func (j *joint) expect(t *testing.T, want []event.StreamID) {
	t.Helper()
	logtest.Until(t, "all events are applied", func() bool { return j.count() >= len(want) })
	j.mu.Lock()
	defer j.mu.Unlock()
	for i, id := range want {
		if j.order[i] != id {
			t.Fatalf("event %d is of %s, want %s", i, j.order[i], id)
		}
	}
}

func ordered(t *testing.T, log *logtest.Log, sink runner.Sink) runner.Config {
	cfg := config(t, log, sink)
	cfg.Ordered = true
	cfg.Aggregates = logtest.Types(t, "order", "customer")
	return cfg
}

// turns appends n times some orders and then a customer, and returns their streams.
func turns(t *testing.T, log *logtest.Log, from, n int) (streams []event.StreamID) {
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

// in returns a stream of a partition.
func in(log *logtest.Log, partition int32, name string) string {
	for topology.PartitionOf(name, log.Partitions) != partition {
		name += "x"
	}

	return name
}

func TestOrderedMergesPartitionsAndAggregates(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 4, "order", "customer")
	want := turns(t, log, 0, 30)
	sink := newJoint()
	var down atomic.Bool
	sink.before = func(context.Context, *runner.Batch) error {
		if down.Load() {
			return event.ErrUnavailable
		}

		return nil
	}
	cfg := ordered(t, log, sink)
	cfg.BatchRecords, cfg.QueueBytes = 7, 16<<10
	r, _ := start(t, cfg)
	sink.expect(t, want) // a backlog
	want = append(want, turns(t, log, 30, 10)...)
	sink.expect(t, want) // live
	down.Store(true)
	want = append(want, turns(t, log, 40, 20)...)
	logtest.Until(t, "it retries", func() bool {
		return slices.ContainsFunc(r.Status().Partitions, func(p runner.PartitionStatus) bool {
			return p.State == runner.Retrying
		})
	})
	down.Store(false)
	sink.expect(t, want) // after an outage
	states(t, r, slices.Repeat([]runner.State{runner.Live}, 8)...)
}

// An event waits for a partition that cannot be opened, and for one whose records are late.
func TestOrderedWaitsForEveryPartition(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 2, "order", "customer")
	first := in(log, 0, "first")
	second := in(log, 1, "second")
	log.Append(t, "order", placed(first))
	log.Append(t, "order", placed(second))
	sink := newJoint()
	var attempts atomic.Int32
	sink.opens = func(p runner.Partition) error {
		if p.String() == p0 && attempts.Add(1) < 8 {
			return errors.New("no leader")
		}

		return nil
	}
	r, _ := start(t, ordered(t, log, sink))
	sink.expect(t, []event.StreamID{event.StreamID(first), event.StreamID(second)})

	// A transaction that is still open on one partition has the earlier event.
	third := in(log, 0, "third")
	fourth := in(log, 1, "fourth")
	commit := log.Begin(t, "order", placed(third))
	asked := make(chan struct{})
	log.Cluster.ControlKey(int16(kmsg.ListOffsets), func(kmsg.Request) (kmsg.Response, error, bool) {
		log.Cluster.DropControl()
		close(asked)
		return nil, nil, false
	})
	log.Append(t, "order", placed(fourth))
	<-asked
	for range 3 { // time to apply it too early
		log.Abort(t, "customer", logtest.One("c", &customerv1.PurchaseRecorded{}))
	}

	commit()
	sink.expect(t, []event.StreamID{
		event.StreamID(first), event.StreamID(second), event.StreamID(third),
		event.StreamID(fourth),
	})
	ready(t, r)
}

// An event that a wrong clock has put into the future keeps neither itself nor its partition waiting for all others.
func TestOrderedDistrustsTheFuture(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 2, "order", "customer")
	var want []event.StreamID
	for i, name := range []string{
		in(log, 0, "a"), in(log, 0, "wrong"), in(log, 0, "b"), in(log, 1, "c"),
		in(log, 0, "d"),
	} {
		c := placed(name)
		c.Recorded = time.Now().Add(time.Duration(i) * time.Second)
		if i == 0 {
			c.Recorded = logtest.Epoch
		} else if i == 1 {
			c.Recorded = time.Now().AddDate(70, 0, 0)
		}

		want = append(want, log.Append(t, "order", c)[0].Stream)
	}

	sink := newJoint()
	start(t, ordered(t, log, sink))
	sink.expect(t, want)
}

func TestOrderedHasOneMemberAtATime(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 4, "order", "customer")
	sink := newJoint()
	cfg := ordered(t, log, sink)
	first, stop := start(t, cfg)
	ready(t, first)
	var others []*runner.Runner
	for range 2 {
		r, _ := start(t, cfg)
		others = append(others, r)
	}

	for _, r := range others {
		ready(t, r)
	}

	want := turns(t, log, 0, 5)
	sink.expect(t, want)
	owned := func(r *runner.Runner) int { return len(r.Status().Partitions) }
	if owned(first) != 8 || owned(others[0])+owned(others[1]) != 0 {
		t.Errorf("the members have %d, %d and %d partitions", owned(first), owned(others[0]), owned(others[1]))
	}

	stop()
	sink.expect(t, append(want, turns(t, log, 5, 5)...))
	if owned(others[0])*owned(others[1]) != 0 {
		t.Errorf("after a takeover, the members have %d and %d partitions", owned(others[0]), owned(others[1]))
	}
}

// Partitions share a step, but one that fails goes on by itself, and a refused event is parked in its own.
func TestJointSinkIsolatesFailures(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 4, "order")
	sink := newJoint()
	var broken atomic.Bool
	refused := event.StreamID(in(log, 1, "refused"))
	sink.before = func(_ context.Context, b *runner.Batch) error {
		if i := slices.IndexFunc(b.Events, func(e event.Recorded) bool { return e.Stream == refused }); i >= 0 {
			return runner.Reject(&b.Events[i], errors.New("no"))
		}
		if broken.Load() && b.Partition.Number == 2 {
			return errors.New("a bug")
		}

		return nil
	}
	r, _ := start(t, config(t, log, sink))
	ready(t, r)
	broken.Store(true)
	log.Append(t, "order", append(orders(0, 40), placed(string(refused)))...)
	states(t, r, runner.Live, runner.Live, runner.Retrying, runner.Live)
	logtest.Until(t, "the others go on, and the event is parked", func() bool {
		p := r.Status().Partitions
		return p[0].Lag+p[1].Lag+p[3].Lag == 0 && len(sink.pointers("order.events/1")) == 1
	})
	broken.Store(false)
	logtest.Until(t, "all are applied", func() bool { return sink.count() == 80 })
	for i := 40; ; i += 10 {
		log.Append(t, "order", orders(i, i+10)...)
		logtest.Until(t, "all are applied", func() bool { return sink.count() == 2*(i+10) })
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

// fetched is a hook that counts the records that clients have fetched.
type fetched struct{ atomic.Int64 }

func (f *fetched) OnFetchRecordBuffered(r *kgo.Record) {
	if !r.Attrs.IsControl() {
		f.Add(1)
	}
}

// Runners that keep up fetch each record once between them. One that is stuck leaves them, and comes back.
func TestRunnersShareTheFetch(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 2, "order")
	var records fetched
	client := append(log.Client(), kgo.WithHooks(&records))
	var stuck sync.RWMutex
	var shared *runner.Feed
	sinks := []*memory{newMemory(), newMemory(), newMemory()}
	sinks[2].before = func(context.Context, *runner.Batch) error {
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
		ready(t, r)
	}

	n := 0
	// once appends two events, and reports whether they were fetched only once.
	once := func(sinks ...*memory) bool {
		before := records.Load()
		log.Append(t, "order", orders(n, n+1)...)
		n++
		for _, sink := range sinks {
			logtest.Until(t, "they are applied", func() bool { return sink.count() == 2*n })
		}

		return records.Load() == before+2
	}
	logtest.Until(t, "the fetch is shared", func() bool { return once(sinks...) })
	stuck.Lock()
	for range 100 {
		once(sinks[:2]...)
	}
	stuck.Unlock()
	logtest.Until(t, "the fetch is shared again", func() bool { return once(sinks...) })
	for _, sink := range sinks {
		each(t, sink, 0, n)
	}
}

// A crash of the store has undone the last transaction. An event of another partition must not be applied before that
// is repeated.
func TestOrderedNoticesWhatWasUndone(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 2, "order", "customer")
	first := in(log, 0, "first")
	second := in(log, 0, "second")
	third := in(log, 1, "third")
	sink := newJoint()
	start(t, ordered(t, log, sink))
	log.Append(t, "order", placed(first))
	sink.expect(t, []event.StreamID{event.StreamID(first)})
	var before runner.Checkpoint
	sink.edit(p0, func(s *stored) { before = s.checkpoint })
	log.Append(t, "order", placed(second))
	sink.expect(t, []event.StreamID{event.StreamID(first), event.StreamID(second)})
	sink.mu.Lock()
	sink.edit(p0, func(s *stored) {
		s.checkpoint, sink.order = before, sink.order[:1]
		delete(sink.memory.mu.applied, event.StreamID(second))
	})
	sink.mu.Unlock()
	log.Append(t, "order", placed(third))
	sink.expect(t, []event.StreamID{event.StreamID(first), event.StreamID(second), event.StreamID(third)})
}

// No event passes one of a type that the program does not know yet.
func TestOrderedStopsAsAWhole(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 2, "order", "customer")
	log.Append(t, "order", placed(in(log, 1, "before")),
		logtest.Raw(in(log, 0, "new"), "order.v9.Unheard", []byte("x")), placed(in(log, 1, "after")),
		placed(in(log, 0, "last")))
	sink := newJoint()
	r, stop := start(t, ordered(t, log, sink))
	states(t, r, runner.Live, runner.Live, runner.Stopped, runner.Live)
	stop()
	if sink.count() != 1 {
		t.Errorf("applied %v", sink.order)
	}
}

// An event from a clock that is a little ahead does not let later ones pass without a look at the other partitions.
func TestOrderedAsksAgainAfterAFastClock(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 3, "order", "customer")
	var want []event.StreamID
	next := func(partition int32, ahead time.Duration) logtest.Command {
		c := placed(in(log, partition, fmt.Sprint("o", len(want))))
		c.Recorded = time.Now().Add(ahead)
		want = append(want, event.StreamID(c.Stream))
		return c
	}
	sink := newJoint()
	start(t, ordered(t, log, sink))
	log.Append(t, "order", next(0, 50*time.Second))
	sink.expect(t, want)
	commit := log.Begin(t, "order", next(1, 0))
	log.Append(t, "order", next(2, time.Second))
	for range 5 { // time to apply it too early
		log.Abort(t, "customer", logtest.One("c", &customerv1.PurchaseRecorded{}))
	}

	commit()
	sink.expect(t, want)
}
