// Package pgtest gives each test its own database. A test binary has one embedded PostgreSQL server.
package pgtest

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"go.uber.org/goleak"

	"github.com/cqrsflow/cqrsflow/embedded/postgres"
)

var (
	server    *postgres.Server
	databases atomic.Int64
)

// Main starts the server, runs a package's tests, and checks that they leak no goroutines. Call it from TestMain. It
// runs more parallel tests at a time than there are cores, because they mostly wait for servers, except under the race
// detector, which -short is for.
func Main(m *testing.M) {
	flag.Parse()
	if f := flag.Lookup("test.parallel"); f.Value.String() == f.DefValue && !testing.Short() {
		_ = f.Value.Set("8") // a number is always valid
	}

	code, err := run(m)
	if err != nil {
		fmt.Fprintln(os.Stderr, "embedded PostgreSQL for tests:", err)
		code = 1
	}

	os.Exit(code)
}

func run(m *testing.M) (code int, err error) {
	dir, err := os.MkdirTemp("", "cqrsflow-pgtest-")
	if err != nil {
		return 1, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute) // binaries may have to be fetched
	defer cancel()
	server, err = postgres.Start(ctx, postgres.Config{DataDir: dir, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		return 1, err
	}

	around := goleak.IgnoreCurrent()
	code = m.Run()
	if leaked := goleak.Find(around); leaked != nil && code == 0 {
		err, code = leaked, 1
	}

	return code, errors.Join(err, server.Close())
}

// URL creates an empty database and returns its URL.
func URL(t testing.TB) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	conn, err := pgx.Connect(ctx, server.URL())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close(ctx) }()
	name := fmt.Sprintf("test_%d", databases.Add(1))
	if _, err := conn.Exec(ctx, "CREATE DATABASE "+name); err != nil {
		t.Fatal(err)
	}

	u, err := url.Parse(server.URL())
	if err != nil {
		t.Fatal(err)
	}

	u.Path = "/" + name
	return u.String()
}
