package runner

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/topology"
)

// blockingSink applies nothing until free is closed. It closes began when it receives its first batch.
type blockingSink struct {
	discardSink
	once        sync.Once
	began, free chan struct{}
}

func (s *blockingSink) Open(context.Context, readmodel.Partition) (Session, error) { return s, nil }
func (s *blockingSink) Apply(ctx context.Context, b *readmodel.Batch) error {
	s.once.Do(func() { close(s.began) })
	<-s.free
	return s.discardSink.Apply(ctx, b)
}

// startRunner runs a runner until the test ends or stop is called. stop waits until the runner has ended.
func startRunner(t *testing.T, log *logtest.Log, sink Sink, options ...kgo.Opt) (r *Runner, stop func()) {
	t.Helper()
	r, err := New(Config{
		Name:       "test",
		Client:     append(log.Client(), options...),
		Aggregates: logtest.Types(t, "order"),
		Sink:       sink,
		Logger:     slog.New(slog.DiscardHandler),
		RetryMin:   time.Millisecond,
	})
	if err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- r.Run(ctx) }()
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(stop)
	return r, stop
}

// recordCounter is a client hook that counts fetched records.
type recordCounter struct{ atomic.Int64 }

func (c *recordCounter) OnFetchRecordBuffered(*kgo.Record) { c.Add(1) }

// If the process has many runners, a runner pauses fetching while it applies a batch, and still receives all events.
//
// The test is not parallel, because it changes the memory share of all runners in the process.
func TestRunnersShareTheMemoryOfQueues(t *testing.T) {
	const others = 2 * maxQueuedBytes // reduces the share of each runner to zero
	runnerCount.Add(others)
	log := logtest.New(t, 1, "order")
	sink := &blockingSink{began: make(chan struct{}), free: make(chan struct{})}
	var r *Runner
	t.Cleanup(func() { // after the runner has ended
		runnerCount.Add(-others)
		if n, b := runnerCount.Load(), r.queued.Load(); n != 0 || b != 0 {
			t.Errorf("%d runners and %d bytes are counted after the runner has ended", n, b)
		}
	})
	var buffered recordCounter
	r, _ = startRunner(t, log, sink, kgo.WithHooks(&buffered))
	free := sync.OnceFunc(func() { close(sink.free) })
	t.Cleanup(free) // the runner waits for its batch
	place := func() { log.Append(t, "order", logtest.One("o-1", &orderv1.OrderPlaced{Customer: "c"})) }
	place()
	poll.Until(t, "the sink has a batch", func() bool {
		select {
		case <-sink.began:
			return true
		default:
			return false
		}
	})
	for range 9 { // these have to wait
		place()
	}

	if n := buffered.Load(); n > 4 {
		t.Errorf("got %d records were fetched, want at most 4", n)
	}

	if n := r.queued.Load(); n > 3<<10 { // one event and its marker
		t.Errorf("while its batch is applied, the runner holds %d bytes, want at most 3 KiB", n)
	}

	free()
	poll.Until(t, "all is applied", func() bool {
		p := r.Status().Partitions
		return len(p) == 1 && p[0].Applied == 10
	})
}

// The client stops reading at a batch that would take too much memory. The partition's status reports the reason.
func TestBatchThatIsTooLargeStopsThePartition(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 1, "order")
	log.Append(t, "order", logtest.Raw("o-1", "order.v1.OrderPlaced", bytes.Repeat([]byte("bomb"), 4<<10)))
	r, _ := startRunner(t, log, &discardSink{}, kgo.MaxDecompressBatchBytes(8<<10))
	poll.Until(t, "the partition is stopped", func() bool {
		p := r.Status().Partitions
		return len(p) == 1 && p[0].State == Stopped && strings.Contains(p[0].Reason, "decompresses to more than")
	})
}

// partlyBlockingSink applies nothing of one partition until free is closed.
type partlyBlockingSink struct {
	discardSink
	number int32
	slow   *blockingSink
}

func (s *partlyBlockingSink) Open(ctx context.Context, p readmodel.Partition) (Session, error) {
	if p.Number == s.number {
		return s.slow.Open(ctx, p)
	}

	return s.discardSink.Open(ctx, p)
}

// A stuck partition that uses all the memory of its runner does not block the other partitions.
//
// The test is not parallel, because it changes the memory share of all runners in the process.
func TestStuckPartitionDoesNotBlockOthers(t *testing.T) {
	const others = 2 * maxQueuedBytes // reduces the share of each runner to zero
	runnerCount.Add(others)
	t.Cleanup(func() { runnerCount.Add(-others) })
	log := logtest.New(t, 2, "order")
	sink := &partlyBlockingSink{slow: &blockingSink{began: make(chan struct{}), free: make(chan struct{})}}
	r, _ := startRunner(t, log, sink)
	t.Cleanup(sync.OnceFunc(func() { close(sink.slow.free) })) // the runner waits for its batch
	place := func(partition int32) {
		id := event.StreamID("o")
		for topology.PartitionOf(id, 2) != partition {
			id += "o"
		}

		log.Append(t, "order", logtest.One(string(id), &orderv1.OrderPlaced{Customer: "c"}))
	}
	place(0)
	<-sink.slow.began
	place(1)
	poll.Until(t, "the other partition has its event", func() bool {
		for _, p := range r.Status().Partitions {
			if p.Partition.Number == 1 && p.Applied == 1 {
				return true
			}
		}

		return false
	})
}
