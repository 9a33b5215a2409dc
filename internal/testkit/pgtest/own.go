package pgtest

import (
	"context"
	"os"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/devserver/pgserver"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

// OwnServer starts a server for one test, and returns the URL of its empty database. Under -short, it skips the test.
func OwnServer(t testing.TB) string {
	t.Helper()
	testmode.RequireServers(t)

	ctx, cancel := context.WithTimeout(t.Context(), startTimeout)
	defer cancel()

	own, err := pgserver.Start(ctx, serverConfig(t.TempDir()))
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() {
		if err := own.Close(); err != nil {
			t.Error(err)
		}
	})
	return own.URL()
}

// Crash kills a backend, which makes the server end all connections and recover from its log. It returns when the
// server accepts connections again. The URL must come from [OwnServer].
func Crash(t testing.TB, serverURL string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()

	victim := connect(ctx, t, serverURL)
	witness := connect(ctx, t, serverURL)
	backend, err := os.FindProcess(int(victim.PgConn().PID()))
	if err != nil {
		t.Fatal(err)
	}

	if err := backend.Kill(); err != nil {
		t.Fatal(err)
	}

	_, _ = witness.Exec(ctx, "SELECT pg_sleep(600)") // fails when the server has noticed the crash
	_ = connect(ctx, t, serverURL)
}

// connect tries to connect until ctx ends. The connection is closed at the end of the test.
func connect(ctx context.Context, t testing.TB, serverURL string) *pgx.Conn {
	t.Helper()
	for {
		conn, err := pgx.Connect(ctx, serverURL)
		if err == nil {
			t.Cleanup(func() { _ = conn.Close(context.WithoutCancel(ctx)) })
			return conn
		}

		if backoff.Sleep(ctx, 10*time.Millisecond) != nil {
			t.Fatal(err)
		}
	}
}
