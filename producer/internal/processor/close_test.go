package processor

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/producer/internal/publisher"
)

// Close ends the waits for outcomes, and no command is accepted after it.
func TestClosedPublisher(t *testing.T) {
	l := newTestEnv(t, 1)
	p := l.publisher(func(c *publisher.Config) { c.InFlight = 1 })
	ctx := l.context(30 * time.Second)
	result := make(chan error, 1)
	if err := p.Enqueue(ctx, command("s1", "deposit"), "account", record.JSON, amount(1),
		func(_ wire.Outcome, err error) {
			result <- err
		}); err != nil {
		t.Fatal(err)
	}

	never := func(o wire.Outcome, err error) { t.Errorf("done was called, with %+v, %v", o, err) }
	short, cancel := context.WithTimeout(ctx, 10*time.Millisecond)
	defer cancel()
	if err := p.Enqueue(short, command("s2", "deposit"), "account", record.JSON, amount(1),
		never); !errors.Is(err, event.ErrUnavailable) || !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("too many commands in flight: got %v, want ErrUnavailable and DeadlineExceeded", err)
	}

	p.Close()
	p.Close()
	if err := <-result; !errors.Is(err, event.ErrOutcomeUnknown) {
		t.Errorf("in flight: got %v, want ErrOutcomeUnknown", err)
	}

	if err := p.Enqueue(ctx, command("s1", "deposit"), "account", record.JSON, amount(1), never); !errors.Is(err,
		event.ErrUnavailable) {
		t.Errorf("Enqueue after Close: got %v, want ErrUnavailable", err)
	}

	if _, err := p.Do(ctx, command("s1", "deposit"), "account", record.JSON, amount(1)); !errors.Is(err,
		event.ErrUnavailable) {
		t.Errorf("Do after Close: got %v, want ErrUnavailable", err)
	}

	if _, err := p.Publish(ctx, command("s1", "deposit"), "account", record.JSON, amount(1)); !errors.Is(err,
		event.ErrUnavailable) {
		t.Errorf("Publish after Close: got %v, want ErrUnavailable", err)
	}
}
