//go:build full

package robustness_test

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/integration/internal/validate"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// All read models are rebuilt while commands and queries arrive. A projecting process and the command that waits
// for the rebuild are killed in the middle. Running the command again continues the same rebuild. Readers never see
// fewer rows than before, and everything is counted once.
func TestRebuildUnderLoad(t *testing.T) {
	b := newLoadedSystem(t, 15_000, 100)
	ctx := t.Context()
	// With a second projecting process, partitions move when the first is killed.
	second := b.Serve(t, "project")
	second.AwaitReady(t)
	sql, err := b.SQL(ctx)
	if err != nil {
		t.Fatal(err)
	}
	defer sql.Close(context.WithoutCancel(ctx))
	number := func(query string) (n int64) {
		t.Helper()
		if err := sql.QueryRow(ctx, query).Scan(&n); err != nil {
			t.Fatal(err)
		}

		return n
	}
	b.begin()
	poll.Eventually(t, 2*harness.Timeout, "there is something to rebuild", func() error {
		if n := number(`SELECT coalesce(sum(version), 0)::bigint FROM orders`); n < b.orderEvents()/2 {
			return fmt.Errorf("%d of %d events", n, b.orderEvents())
		}

		return nil
	})
	stopReading := b.read()

	// This lock keeps orders from switching to its new version, so the kills come first on any machine.
	held, err := sql.Begin(ctx)
	if err != nil {
		t.Fatal(err)
	}

	if _, err := held.Exec(ctx, `SELECT FROM versions WHERE consumer = 'orders' FOR SHARE`); err != nil {
		t.Fatal(err)
	}

	first := harness.Start(t, "rebuild", b.Settings, "projection", "rebuild", "--all")
	const building = `SELECT count(*) FROM versions WHERE state = 'building' AND consumer = 'orders'`
	poll.Eventually(t, harness.Timeout, "the new version is being filled", func() error {
		if !first.Running() && metBrokerFault(first.Stderr.String()) {
			first = harness.Start(t, "rebuild", b.Settings, "projection", "rebuild", "--all")
		}

		n := number(`SELECT coalesce(sum(c.next_offset), 0)::bigint FROM checkpoints c JOIN versions v USING (consumer, version)
			WHERE v.state = 'building' AND consumer = 'orders'`)
		if n == 0 {
			return fmt.Errorf("version 2 has applied nothing yet: %s", first.Stderr.String())
		}

		return nil
	})
	if err := first.Kill9(); err != nil {
		t.Fatal(err)
	}

	if err := b.roles["project"].Kill9(); err != nil {
		t.Fatal(err)
	}
	if number(building) == 0 {
		t.Fatal("orders was rebuilt before its process was killed")
	}

	if err := held.Commit(ctx); err != nil {
		t.Fatal(err)
	}

	b.roles["project"].Start(t)
	again := b.mustDespiteBrokerFaults("projection", "rebuild", "--all", "--json")
	var requested []struct {
		Projection string
		Version    int
		State      string
	}
	if err := json.Unmarshal([]byte(again.Stdout), &requested); err != nil {
		t.Fatal(err, again)
	}

	for _, r := range requested {
		// Versions that were already complete are rebuilt again. Version 2 of orders may have been, while the process
		// started.
		if r.State != "active" || r.Version < 2 || r.Version > 3 {
			t.Errorf("%+v\n%s", r, again)
		}
	}

	// The shop has two lists, daily_sales and three search indexes, and its features add history, erasures and
	// experiments.
	const projections = 9
	if len(requested) != projections {
		t.Errorf("got %d rebuilds, want %d: %s", len(requested), projections, again)
	}

	stopReading()
	b.finish()
	list := b.Must(t, "projection", "list")
	if n := strings.Count(list.Stdout, "active"); n != projections {
		t.Errorf("got %d active projections, want %d: %s", n, projections, list)
	}

	second.Stop(t)
	b.roles["project"].Stop(t)
}

// read sends queries until the returned function is called. It fails the test if a query fails or returns less than an
// earlier one.
func (b *loadedSystem) read() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	follow := func(path string, count func(body []byte) (int64, error)) {
		wg.Go(func() {
			var last int64
			for ctx.Err() == nil {
				err := b.Get(ctx, path, func(body []byte) error {
					n, err := count(body)
					if err == nil && n < last {
						err = fmt.Errorf("%d after %d", n, last)
					}

					last = n
					return err
				})
				if err != nil && ctx.Err() == nil {
					b.t.Errorf("GET %s: %v", path, err)
					return
				}
			}

			b.t.Logf("%s counts %d", path, last)
		})
	}
	follow("/v1/orders?q=cd&limit=1", func(body []byte) (int64, error) {
		var found struct{ Total int64 }
		err := json.Unmarshal(body, &found)
		return found.Total, err
	})
	follow("/v1/sales/daily", func(body []byte) (int64, error) {
		var sales validate.Sales
		err := json.Unmarshal(body, &sales)
		return sales.Orders(), err
	})
	follow("/v1/customers?sort=-orders&limit=1", func(body []byte) (int64, error) {
		var page struct{ Items []struct{ Orders int64 } }
		err := json.Unmarshal(body, &page)
		if len(page.Items) == 0 {
			return 0, err
		}

		return page.Items[0].Orders, err
	})
	stop = func() { cancel(); wg.Wait() }
	b.t.Cleanup(stop)
	return stop
}
