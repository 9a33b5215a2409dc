//go:build integration || full

package rebuild_test

import (
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// Tables, views and checkpoints are dropped while two processes write them. The processes recreate and fill them
// without a new event or a restart, and count nothing twice.
func TestDroppedTablesAreRecreated(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.sell(100)
	one, two := f.startProcess(), f.startProcess()
	one.awaitReady(t)
	two.awaitReady(t)
	f.awaitTotals("before")
	f.rebuild("orders")() // version 2 must be restored like version 1
	for _, damage := range []struct{ what, sql string }{
		{"tables of one read model", `DROP SCHEMA cqrsflow_orders_v2 CASCADE`},
		{"a table of several", `DROP TABLE cqrsflow_history_v1.eventless CASCADE`},
		{"a table beneath a view", `DROP TABLE cqrsflow_daily_sales_v1.partition_sales CASCADE`},
		{"what readers read by", `DROP VIEW cqrsflow_views.customers; DROP SCHEMA cqrsflow_customers_v1 CASCADE`},
		{"checkpoints, and not what they are of", `DROP SCHEMA cqrsflow_meta CASCADE`},
		{"everything", `DO $$ DECLARE s text; BEGIN
			FOR s IN SELECT nspname FROM pg_namespace WHERE nspname = 'cqrsflow' OR nspname ~ '_v[0-9]+$' LOOP EXECUTE 'DROP SCHEMA ' || s || ' CASCADE'; END LOOP;
		END $$`},
	} {
		pgtest.Exec(t, f.store.Pool(), damage.sql)

		poll.Until(t, damage.what+" is there again", func() bool {
			var n, followed int64
			err := f.store.Pool().QueryRow(t.Context(),
				`SELECT (SELECT count(DISTINCT consumer) FROM cqrsflow_meta.checkpoints), least((SELECT count(*) FROM cqrsflow_views.orders), (SELECT sum(orders) FROM cqrsflow_views.customers), (SELECT sum(orders) FROM cqrsflow_views.daily_sales),
				(SELECT count(*) FROM cqrsflow_views.history_events WHERE aggregate = 'order') / 2, (SELECT count(*) FROM cqrsflow_views.history_outcomes))::bigint`).Scan(&followed, &n)
			return err == nil && n == int64(f.n) && followed == int64(len(allProjections))
		})
		one.awaitReady(t)
		two.awaitReady(t)
		f.awaitTotals("after the loss of " + damage.what)
		f.sell(10)
		f.awaitTotals("and later")
	}
}

// If another process recreates the tables first, this process never finds them missing. It must detect the new tables
// without any event.
func TestTablesRecreatedByAnotherProcessAreFilled(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.sell(20)
	f.pollInterval = 4 * time.Second
	p := f.startProcess()
	p.awaitReady(t)
	f.awaitTotals("before")
	pgtest.Exec(t, f.store.Pool(), `DROP SCHEMA cqrsflow_orders_v1 CASCADE`)

	if err := f.versions("orders").Restore(t.Context()); err != nil {
		t.Fatal(err)
	}

	f.awaitTotals("after")
}
