package cqrsflowtest

import (
	"context"
	"testing"

	"github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
)

// AwaitIdle waits until all commands in Kafka have been decided, and all consumers have handled their events and
// records. That includes the commands that reactors, subscribers, deadlines and inbound topics send in turn.
// Afterwards, queries and searches see everything without query.After. For schedules, use [AwaitSchedule].
//
// Dead letters count as handled, and are logged. Work that waits for a retry, and the work of a paused consumer, do
// not. After a minute, the test fails and names what is still busy. Other tests must not keep sending commands
// meanwhile.
func AwaitIdle(t testing.TB) {
	t.Helper()
	process := Start(t).clock.process
	ctx, cancel := context.WithTimeout(t.Context(), awaitTimeout)
	defer cancel()
	statuses, err := process.Consumers().AwaitIdle(ctx)
	if err == nil {
		err = awaitSearchable(ctx, process)
	}
	if err != nil {
		t.Fatalf("cqrsflowtest: the system is not idle after %v: %v", awaitTimeout, err)
	}

	for _, status := range statuses {
		if status.DeadLettered > 0 {
			t.Logf("cqrsflowtest: %s has dead letters: %d", status.Name, status.DeadLettered)
		}

		for _, blocked := range status.Streams {
			t.Logf("cqrsflowtest: %s: %s/%s: %s", status.Name, blocked.Aggregate, blocked.Stream, blocked.Reason)
		}
	}
}

// awaitSearchable waits until searches see all documents that have been written.
func awaitSearchable(ctx context.Context, process *app.Process) error {
	if process.Searcher == nil {
		return nil
	}

	for {
		if err := process.Searcher.Refresh(ctx); err == nil || backoff.Sleep(ctx, pollInterval) != nil {
			return err
		}
	}
}
