package runner

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// discardSink is a sink that keeps only its checkpoint.
type discardSink struct{ at readmodel.Checkpoint }

func (s *discardSink) Open(context.Context, readmodel.Partition) (Session, error) { return s, nil }
func (s *discardSink) Checkpoint() (readmodel.Checkpoint, bool)                   { return s.at, false }

func (s *discardSink) DeadLetters(context.Context) ([]readmodel.DeadLetter, error) { return nil, nil }

func (s *discardSink) Apply(_ context.Context, b *readmodel.Batch) error {
	s.at = b.To
	return nil
}

func (s *discardSink) Close() error { return nil }

// A worker releases records as soon as they are applied, so that an idle partition keeps no fetches in memory.
func TestAnIdleWorkerHoldsNoRecords(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 1, "order")
	log.Append(t, "order", logtest.One("o-1", &orderv1.OrderPlaced{Customer: "c"}),
		logtest.One("o-2", &orderv1.OrderPlaced{Customer: "c"}))
	r, stop := startRunner(t, log, &discardSink{})
	var w *worker
	var queue []*kgo.Record
	poll.Until(t, "both are applied", func() bool {
		r.mu.Lock()
		defer r.mu.Unlock()
		for _, w = range r.mu.workers {
			w.mu.Lock()
			applied := w.mu.status.Applied
			queue = w.mu.queue
			w.mu.Unlock()
			return applied == 2 && len(queue) == 0
		}

		return false
	})
	stop() // the worker's goroutine has ended then, so its fields can be read
	if cap(queue) == 0 || cap(w.batch.Events) == 0 {
		t.Fatal("nothing was applied")
	}

	for _, rec := range queue[:cap(queue)] {
		if rec != nil {
			t.Error("the idle worker still holds a record")
		}
	}

	for _, e := range w.batch.Events[:cap(w.batch.Events)] {
		if e.Body != nil || e.Data != nil {
			t.Error("the idle worker still holds an event")
		}
	}
}
