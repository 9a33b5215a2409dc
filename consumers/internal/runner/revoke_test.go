package runner_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

func TestRevokedPartitionIsNeverAcknowledged(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 1, "order")
	sink := newMemorySink()
	entered := make(chan struct{}, 1)
	abandoned := make(chan struct{}, 1)
	finish := make(chan struct{})
	sink.before = func(ctx context.Context, b *readmodel.Batch) error {
		entered <- struct{}{}
		<-ctx.Done() // the batch does not end until it is abandoned
		abandoned <- struct{}{}
		<-finish
		return ctx.Err()
	}
	cfg := config(t, log, sink)
	cfg.RevokeTimeout = 50 * time.Millisecond
	_, stop := start(t, cfg)
	log.Append(t, "order", orders(0, 1)...)
	<-entered
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		stop()
	}()
	<-abandoned
	select {
	case <-ended:
		t.Error("the partition was given up while the sink still worked on it")
	case <-time.After(200 * time.Millisecond):
	}

	close(finish)
	<-ended
	if n := sink.count(); n != 0 {
		t.Errorf("%d events were applied after the partition was given up", n)
	}

	if o, ok := committed(t, log); ok {
		t.Errorf("the group's offset %d was committed for a batch that was abandoned", o)
	}
	if sink.mu.sessions != 0 || sink.mu.closedUse != 0 {
		t.Errorf("%d sessions are open, %d calls came after Close", sink.mu.sessions, sink.mu.closedUse)
	}
}

// gate is a client hook that, once armed, blocks a poll that is about to return records.
type gate struct {
	armed  atomic.Bool
	held   chan struct{}
	open   chan struct{}
	unlock sync.Once
}

func newGate() *gate { return &gate{held: make(chan struct{}), open: make(chan struct{})} }

func (g *gate) OnFetchRecordUnbuffered(_ *kgo.Record, polled bool) {
	if polled && g.armed.CompareAndSwap(true, false) {
		close(g.held)
		<-g.open
	}
}

func (g *gate) release() { g.unlock.Do(func() { close(g.open) }) }

// Records polled under one assignment must not reach the worker of a later one. That worker starts at the checkpoint,
// and the records between would be lost.
func TestPolledRecordsDoNotOutliveTheirAssignment(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 2, "order")
	sink := newMemorySink()
	var stuck atomic.Bool
	unstick := make(chan struct{})
	sink.before = func(ctx context.Context, b *readmodel.Batch) error {
		if !stuck.Load() {
			return nil
		}

		select {
		case <-unstick:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	g := newGate()
	t.Cleanup(g.release)
	cfg := config(t, log, sink)
	cfg.RevokeTimeout = 20 * time.Millisecond
	other := cfg
	cfg.Client = append(cfg.Client, kgo.WithHooks(g))
	first, _ := start(t, cfg)
	awaitReady(t, first)

	stuck.Store(true)
	log.Append(t, "order", orders(0, 8)...)
	poll.Until(t, "both partitions have a batch in progress", func() bool {
		for _, p := range first.Status().Partitions {
			if p.Lag == 0 {
				return false
			}
		}

		return true
	})
	g.armed.Store(true)
	log.Append(t, "order", orders(8, 16)...)
	<-g.held

	// Another member joins, takes a partition, makes no progress, and leaves.
	second, stopSecond := start(t, other)
	poll.Until(t, "the second has a partition", func() bool { return len(second.Status().Partitions) > 0 })
	stopSecond()
	awaitStates(t, first, runner.Live, runner.Live)
	g.release()
	close(unstick)
	poll.Until(t, "everything is applied", func() bool { return sink.count() == 32 })
	requireAppliedOnce(t, sink, 0, 16)
}
