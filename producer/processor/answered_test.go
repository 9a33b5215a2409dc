package processor

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/producer"
)

// Answered is called for commands that nobody decides, and for those that are decided.
func TestAnswered(t *testing.T) {
	l := newLab(t, 1)
	type wait struct {
		took time.Duration
		err  error
	}
	waits := make(chan wait, 2)
	p := l.publisher(func(c *producer.PublisherConfig) {
		c.OnWaitEnd = func(_ string, took time.Duration, err error) { waits <- wait{took, err} }
	})
	<-p.Ready()
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	_, err := p.Do(ctx, command("s1", "deposit"), "account", record.JSON, amount(1))
	if w := <-waits; !errors.Is(err, event.ErrOutcomeUnknown) || !errors.Is(w.err, context.DeadlineExceeded) ||
		w.took <= 0 {
		t.Errorf("nobody decides: %v, told %v", err, w)
	}

	l.process()
	l.do(p, command("s2", "deposit"), amount(1))
	if w := <-waits; w.err != nil || w.took <= 0 {
		t.Errorf("decided, and told %v", w)
	}
}
