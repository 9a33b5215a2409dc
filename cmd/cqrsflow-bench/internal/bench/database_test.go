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

func TestUnreachablePostgres(t *testing.T) {
	var steps atomic.Int64
	c := SQL{Run: quiet(&steps), URL: "postgres://127.0.0.1:1/none"}
	if _, err := c.Open(t.Context()); err == nil {
		t.Error("got no error for a server that does not exist")
	}
}
