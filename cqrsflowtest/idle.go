package cqrsflowtest

import (
	"cmp"
	"context"
	"testing"

	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// AwaitIdle waits until all commands in Kafka have been decided, and all consumers have handled their events and
// records. That includes the commands that reactors, subscribers, deadlines and inbound topics send in turn.
// Afterwards, queries and searches see everything without query.After.
//
// Dead letters count as handled, and are logged. Work that waits for a retry, and the work of a paused consumer, do
// not. After a minute, the test fails and names what is still busy. Other tests must not keep sending commands
// meanwhile.
func AwaitIdle(t testing.TB) {
	t.Helper()
	services := Start(t).services
	ctx, cancel := context.WithTimeout(t.Context(), awaitTimeout)
	defer cancel()
	statuses, err := services.Consumers.AwaitIdle(ctx)
	if err == nil {
		err = awaitSearchable(ctx, services)
	}
	if err != nil {
		t.Fatalf("cqrsflowtest: the system is not idle after %v: %v", awaitTimeout, err)
	}

	for _, status := range statuses {
		if status.DeadLettered+status.Waiting > 0 {
			logDeadLetters(t, services, status.Name)
		}
	}
}

// logDeadLetters logs the number of a consumer's dead jobs, and the errors of the first ones. It includes the
// failed commands that a reactor will send again, which are the only waiting jobs of an idle system.
func logDeadLetters(t testing.TB, services *program.Services, consumer string) {
	t.Helper()
	filter := jobs.Filter{Consumer: consumer, States: []jobs.State{jobs.Dead, jobs.Waiting}}
	page, err := services.Consumers.Jobs(t.Context(), jobs.ListRequest{Filter: filter})
	if err != nil {
		t.Fatal("cqrsflowtest: list the dead letters: ", err)
	}

	t.Logf("cqrsflowtest: %s has dead letters: %d", consumer, page.Total)
	for _, job := range page.Items {
		t.Logf("cqrsflowtest: %s: %s: %s", consumer, cmp.Or(job.StreamName(), job.Key), job.Error)
	}
}

// awaitSearchable waits until searches see all documents that have been written.
func awaitSearchable(ctx context.Context, services *program.Services) error {
	if services.Searcher == nil {
		return nil
	}

	for {
		if err := services.Searcher.Refresh(ctx); err == nil || backoff.Sleep(ctx, pollInterval) != nil {
			return err
		}
	}
}
