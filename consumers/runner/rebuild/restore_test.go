package rebuild_test

import (
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
)

// Somebody deletes the tables that readers see, and more, while two processes feed them. The processes recreate and
// fill them without a new event or a restart, and count nothing twice.
func TestWhatWasDeletedIsMadeAnew(t *testing.T) {
	b := newBed(t)
	b.sell(100)
	one, two := b.process(), b.process()
	one.await(t)
	two.await(t)
	b.exact("before")
	b.rebuild("orders")() // version 2 must be restored like version 1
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
		if _, err := b.store.Pool().Exec(t.Context(), damage.sql); err != nil {
			t.Fatal(damage.what, err)
		}

		logtest.Until(t, damage.what+" is there again", func() bool {
			var n, followed int64
			err := b.store.Pool().QueryRow(t.Context(),
				`SELECT (SELECT count(DISTINCT projection) FROM cqrsflow_meta.checkpoints), least((SELECT count(*) FROM cqrsflow_views.orders), (SELECT sum(orders) FROM cqrsflow_views.customers), (SELECT sum(orders) FROM cqrsflow_views.daily_sales),
				(SELECT count(*) FROM cqrsflow_views.history_events WHERE aggregate = 'order') / 2, (SELECT count(*) FROM cqrsflow_views.history_outcomes))::bigint`).Scan(&followed, &n)
			return err == nil && n == int64(b.n) && followed == int64(len(everything))
		})
		one.await(t)
		two.await(t)
		b.exact("after the loss of " + damage.what)
		b.sell(10)
		b.exact("and later")
	}
}

// If another process recreates the tables first, this one never finds them missing. It must notice that they are new
// without any event.
func TestMadeAnewByAnother(t *testing.T) {
	b := newBed(t)
	b.sell(20)
	b.every = 4 * time.Second
	p := b.process()
	p.await(t)
	b.exact("before")
	if _, err := b.store.Pool().Exec(t.Context(), `DROP SCHEMA cqrsflow_orders_v1 CASCADE`); err != nil {
		t.Fatal(err)
	}

	if err := b.versions("orders").Restore(t.Context()); err != nil {
		t.Fatal(err)
	}

	b.exact("after")
}
