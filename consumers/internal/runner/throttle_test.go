package runner_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/topology"
)

// rejectFirst rejects the first event of a batch whose stream has the prefix.
func rejectFirst(b *readmodel.Batch, prefix string) error {
	for i := range b.Events {
		if strings.HasPrefix(string(b.Events[i].Stream), prefix) {
			return readmodel.Reject(&b.Events[i], errors.New("refused"))
		}
	}

	return nil
}

func TestDeadLettersAreCommittedAsTheyOccur(t *testing.T) {
	t.Parallel()
	for _, ordered := range []bool{false, true} {
		t.Run(fmt.Sprint("ordered=", ordered), func(t *testing.T) {
			const bad = 40
			log := logtest.New(t, 1, "order")
			var commands []logtest.Command
			for i := range bad {
				commands = append(commands, orders(5*i, 5*i+5)...)
				commands = append(commands, placed(fmt.Sprint("bad-", i)))
			}

			log.Append(t, "order", commands...)

			// The store fails until the restart once half of the bad events have been found.
			sink := newJointSink()
			var rejections atomic.Int64
			var restarted atomic.Bool
			sink.before = func(_ context.Context, b *readmodel.Batch) error {
				if rejections.Load() >= bad/2 && !restarted.Load() {
					return event.ErrUnavailable
				}

				err := rejectFirst(b, "bad-")
				if err != nil {
					rejections.Add(1)
				}

				return err
			}
			cfg := config(t, log, sink)
			cfg.Ordered = ordered
			r, stop := start(t, cfg)
			awaitStates(t, r, runner.Retrying)
			stop()
			if stored := len(sink.deadLetters(partition0)); stored < bad/8 {
				t.Errorf("%d dead letters are stored after %d rejections, want at least %d", stored, bad/2, bad/8)
			}

			restarted.Store(true)
			r, _ = start(t, cfg)
			awaitReady(t, r)
			requireAppliedOnce(t, sink.memorySink, 0, 5*bad)
			if stored := len(sink.deadLetters(partition0)); stored != bad {
				t.Errorf("%d dead letters are stored, want %d", stored, bad)
			}
		})
	}
}

func TestThrottledPartitionsKeepTheOrder(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 3, "order")
	var commands []logtest.Command
	var good, fixed []event.StreamID
	for i := range 90 {
		stream := fmt.Sprint([]string{"good-", "x-fixed-", "x-bad-"}[i%3], i)
		commands = append(commands, placed(stream))
		switch i % 3 {
		case 0:
			good = append(good, event.StreamID(stream))
		case 1:
			fixed = append(fixed, event.StreamID(stream))
		}
	}

	log.Append(t, "order", commands...)
	sink := newJointSink()
	var deployed atomic.Bool
	sink.before = func(_ context.Context, b *readmodel.Batch) error {
		if deployed.Load() {
			return rejectFirst(b, "x-bad-")
		}

		return rejectFirst(b, "x-")
	}
	cfg := config(t, log, sink)
	cfg.Ordered = true
	r, stop := start(t, cfg)
	awaitReady(t, r)
	stop()
	if diff := cmp.Diff(good, sink.order); diff != "" {
		t.Fatalf("the applied events: %s", diff)
	}

	deployed.Store(true)
	for n := range 3 {
		sink.edit(fmt.Sprint("order.events/", n), func(s *partitionState) {
			for offset, p := range s.deadLetters {
				p.Retry = true
				s.deadLetters[offset] = p
			}
		})
	}

	// One partition opens only after the lane has begun to work with the others, so its first poll is due later.
	hasBegun, markBegun := context.WithCancel(t.Context())
	defer markBegun()
	cfg.OnBatch = func(runner.Progress) { markBegun() }
	cfg.Sink = lateSink{jointSink: sink, mayOpen: hasBegun.Done()}
	start(t, cfg)
	sink.expect(t, slices.Concat(good, fixed))
}

// lateSink opens the partition of the first fixed stream only when mayOpen is closed.
type lateSink struct {
	*jointSink
	mayOpen <-chan struct{}
}

func (s lateSink) Open(ctx context.Context, p readmodel.Partition) (runner.Session, error) {
	if p.Number == topology.PartitionOf("x-fixed-1", 3) {
		<-s.mayOpen
	}

	return s.jointSink.Open(ctx, p)
}
