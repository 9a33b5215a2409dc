//go:build integration || full

package bench

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
)

// server returns a PostgreSQL, and checks at the end of the test that benchmarks have removed their databases.
func server(t *testing.T) string {
	t.Helper()
	url := pgtest.URL(t)
	t.Cleanup(func() {
		ctx := context.Background()
		conn, err := pgx.Connect(ctx, url)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close(ctx)
		var n int
		if err := conn.QueryRow(ctx, "SELECT count(*) FROM pg_database WHERE datname LIKE 'cqrsflow_bench%'").
			Scan(&n); err != nil || n > 0 {
			t.Errorf("%d databases are left, %v", n, err)
		}
	})
	return url
}

var few = Orders{Count: 300, Partitions: 3, Batch: 40, PaymentDelay: 30, Rounds: 2}

func TestSQL(t *testing.T) {
	var steps atomic.Int64
	r, err := RunSQL(t.Context(), SQL{Run: quiet(&steps), Orders: few, URL: server(t)})
	if err != nil {
		t.Fatal(err)
	}

	checkReport(t, r, "sql", map[string]any{"orders": 300.0, "events": 600.0, "rounds": 2.0})
	if writes := r.Inputs["writes"].(int); writes <= 300 || writes >= 600 {
		t.Errorf("%d rows were written: some orders, but not all, should be paid in a later batch", writes)
	}
	if steps.Load() == 0 {
		t.Error("no progress")
	}
}

// Both sides must leave the same rows. Otherwise the ratio would compare different work.
func TestBothSidesLeaveTheSameRows(t *testing.T) {
	var steps atomic.Int64
	c := SQL{Run: quiet(&steps), Orders: few, URL: server(t)}
	d, err := c.Open(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	if _, err := d.throughput(t.Context()); err != nil {
		t.Fatal(err)
	}

	var n, different int
	err = d.Store.Pool().QueryRow(t.Context(), `SELECT (SELECT count(*) FROM bare.states),
		(SELECT count(*) FROM ((TABLE cqrsflow_orders_v1.states EXCEPT TABLE bare.states) UNION ALL (TABLE bare.states EXCEPT TABLE cqrsflow_orders_v1.states)) d)`).Scan(&n, &different)
	if err != nil || n != 300 || different != 0 {
		t.Errorf("%d rows, %d of them different, %v", n, different, err)
	}
}

func TestUnreachablePostgres(t *testing.T) {
	var steps atomic.Int64
	if r, err := RunSQL(t.Context(), SQL{
		Run:    quiet(&steps),
		Orders: few,
		URL:    "postgres://127.0.0.1:1/none",
	}); err == nil {
		t.Errorf("%+v", r)
	}
}
