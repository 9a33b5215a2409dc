//go:build full

package robustness_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/integration/internal/faults"
	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/containers"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// Servers fail under load. Elasticsearch is paused the whole time. The broker is restarted during the import.
// PostgreSQL is killed while rows are written, and restarted only after every command has a response. No cqrsflow
// process exits, nothing is lost, and all read models catch up.
func TestServersFail(t *testing.T) {
	b := newLoadedSystem(t, 10_000, 100, smallTransactions...)
	b.spares = true
	r := faults.Random(t)
	ctx := t.Context()
	postgres := containers.Postgres(t)
	elasticsearch := containers.Elasticsearch(t)
	kafka := containers.Kafka(t)
	pids := map[string]int{}
	for name, p := range b.roles {
		pids[name] = p.PID()
	}

	total := b.orderEvents()
	// reach waits until a share of the events is processed, and fails the test if all of them are.
	reach := func(what string, share float64, done func() (int64, error)) (n int64) {
		t.Helper()
		poll.Eventually(t, 2*harness.Timeout, what+" proceeds", func() (err error) {
			if n, err = done(); err == nil && float64(n) < share*float64(total) {
				err = fmt.Errorf("%d of %d", n, total)
			}

			return err
		})
		if n >= total {
			t.Fatalf("%s had processed all %d events before its server failed", what, n)
		}

		return n
	}
	moments := faults.Moments(r, 2, 0.05, 0.5)

	if err := elasticsearch.Pause(ctx); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = elasticsearch.Unpause(context.Background()) }) // for other tests, if this one fails
	stood := time.Now()
	b.begin()

	at := reach("the import", moments[0], func() (int64, error) { return b.progress.Ends(ctx, "order.events") })
	if err := kafka.Restart(ctx); err != nil {
		t.Fatal(err)
	}

	t.Logf("Kafka was restarted at %d of %d", at, total)

	at = reach("SQL", moments[1], func() (int64, error) { return b.progress.Orders(ctx) })
	if err := postgres.Kill(ctx); err != nil {
		t.Fatal(err)
	}

	t.Logf("PostgreSQL was killed at %d of %d", at, total)
	b.awaitResponses()
	if err := postgres.Restart(ctx); err != nil {
		t.Fatal(err)
	}

	t.Log("PostgreSQL is back")
	poll.Eventually(t, 2*harness.Timeout, "SQL completes without Elasticsearch", func() error {
		n, err := b.progress.Orders(ctx)
		if err == nil && n < total {
			err = fmt.Errorf("%d of %d", n, total)
		}

		return err
	})
	if err := elasticsearch.Unpause(ctx); err != nil {
		t.Fatal(err)
	}

	if n, err := b.progress.Search(ctx); err != nil || n >= total {
		t.Errorf("search had processed %d of %d events while Elasticsearch was paused (%v)", n, total, err)
	}

	t.Logf("Elasticsearch was paused for %v", time.Since(stood))

	b.finish()
	for name, p := range b.roles {
		if !p.Running() || p.PID() != pids[name] {
			t.Errorf("%s has ended", name)
		}

		p.Stop(t)
	}
}
