package monitor

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

const (
	// samplingWindow is how long events are still timed after the last call of Status.
	samplingWindow = 10 * time.Second
	// samplingInterval is the pause between two timed events.
	samplingInterval = time.Second
	// maxVisibilityDelay is the longest delay that is measured between recording an event and being able to read it.
	maxVisibilityDelay = 10 * time.Second
)

// ObserveLatency records how long a command of this process took until its outcome arrived.
func (m *Monitor) ObserveLatency(aggregate string, took time.Duration) {
	m.commands.Took(aggregate, took)
}

// ObserveOutcome must be called for every outcome in the log. It does not block.
func (m *Monitor) ObserveOutcome(outcome wire.Outcome) {
	m.commands.Decided(outcome)

	hasNewEvents := outcome.Kind == event.Accepted && len(outcome.Events) > 0 && !outcome.Replayed
	if hasNewEvents && m.recentlyRequested() {
		select {
		case m.samples <- outcome:
		default:
		}
	}
}

// recentlyRequested reports whether Status was called within samplingWindow.
func (m *Monitor) recentlyRequested() bool {
	return time.Since(time.Unix(0, m.lastRequest.Load())) < samplingWindow
}

// Run measures how long it takes until a recorded event is in each read model. It times one event per second, and only
// while clients request the status. The map progress contains the projections that can be timed, by name. Run returns
// nil when ctx ends.
func (m *Monitor) Run(ctx context.Context, progress map[string]readstore.Progress) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case outcome := <-m.samples:
			m.timeVisibility(ctx, outcome, progress)
		}

		if backoff.Sleep(ctx, samplingInterval) != nil {
			return nil
		}

		// Discard an outcome that arrived during the pause, because its delay would include the pause.
		select {
		case <-m.samples:
		default:
		}
	}
}

// timeVisibility waits until each projection has applied the events of an outcome, and records the delays. A wait that
// times out is recorded, too, so that a stalled projection shows a long delay.
func (m *Monitor) timeVisibility(ctx context.Context, outcome wire.Outcome, progress map[string]readstore.Progress) {
	ctx, cancel := context.WithTimeout(ctx, maxVisibilityDelay)
	defer cancel()

	var waiting sync.WaitGroup
	for _, projection := range m.consumers.Versioned() {
		name := projection.Runner.Name
		readsLog := projection.Runner.Aggregates[outcome.Address().Log()] != nil
		if progress[name] == nil || !readsLog {
			continue
		}

		waiting.Go(func() {
			_, err := progress[name].Wait(ctx, []event.Position{outcome.Position})
			if err == nil || errors.Is(ctx.Err(), context.DeadlineExceeded) {
				m.visibility.Took(name, max(0, time.Since(outcome.RecordedTime)))
			}
		})
	}

	waiting.Wait()
}
