package processor

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/producer/internal/publisher"
)

// OnWaitEnd is called both when the wait for an outcome times out and when the command is decided.
func TestOnWaitEnd(t *testing.T) {
	l := newTestEnv(t, 1)
	type wait struct {
		took time.Duration
		err  error
	}
	waits := make(chan wait, 2)
	p := l.publisher(func(c *publisher.Config) {
		c.OnWaitEnd = func(_ string, took time.Duration, err error) { waits <- wait{took, err} }
	})
	<-p.Ready()
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	_, err := p.Do(ctx, command("s1", "deposit"), "account", record.JSON, amount(1))
	if w := <-waits; !errors.Is(err, event.ErrOutcomeUnknown) || !errors.Is(w.err, context.DeadlineExceeded) ||
		w.took <= 0 {
		t.Errorf("without a processor: got %v and OnWaitEnd(%v), want ErrOutcomeUnknown and DeadlineExceeded", err, w)
	}

	l.startProcessor()
	l.do(p, command("s2", "deposit"), amount(1))
	if w := <-waits; w.err != nil || w.took <= 0 {
		t.Errorf("with a processor: got OnWaitEnd(%v), want a positive duration and no error", w)
	}
}
