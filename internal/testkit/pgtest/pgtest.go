// Package pgtest gives each test its own database. The tests of a package share one embedded PostgreSQL server.
package pgtest

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"go.uber.org/goleak"

	"github.com/cqrsflow/cqrsflow/internal/devserver/pgserver"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

// startTimeout is long because the first start on a machine may download PostgreSQL.
const startTimeout = 5 * time.Minute

var (
	server    *pgserver.Server // the shared server; nil under -short
	databases atomic.Int64     // the number of databases so far, which makes their names unique
)

// Main starts the server, runs a package's tests, and checks that they leak no goroutines. Call it from TestMain.
// Under -short it starts no server, and [URL] skips the tests that need one.
func Main(m *testing.M) {
	testmode.SetParallelism(8)

	run := runWithServer
	if testing.Short() {
		run = runAndFindLeaks
	}

	code, err := run(m)
	if err != nil {
		fmt.Fprintln(os.Stderr, "pgtest:", err)
		code = 1
	}

	os.Exit(code)
}

// runWithServer is like runAndFindLeaks, but runs the server during the tests.
func runWithServer(m *testing.M) (code int, err error) {
	dir, err := os.MkdirTemp("", "cqrsflow-pgtest-")
	if err != nil {
		return 1, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()

	ctx, cancel := context.WithTimeout(context.Background(), startTimeout)
	defer cancel()

	server, err = pgserver.Start(ctx, serverConfig(dir))
	if err != nil {
		return 1, fmt.Errorf("start the embedded PostgreSQL: %w", err)
	}

	code, err = runAndFindLeaks(m)
	return code, errors.Join(err, server.Close())
}

func serverConfig(dir string) pgserver.Config {
	return pgserver.Config{DataDir: dir, Disposable: true, Logger: slog.New(slog.DiscardHandler)}
}

// runAndFindLeaks runs the tests and returns their exit code. The error reports goroutines that are still running.
func runAndFindLeaks(m *testing.M) (code int, err error) {
	existing := goleak.IgnoreCurrent()

	code = m.Run()
	if code != 0 {
		return code, nil // a failed test may have left goroutines behind
	}

	return 0, goleak.Find(existing)
}

// URL creates an empty database and returns its URL. Under -short, it skips the test.
func URL(t testing.TB) string {
	t.Helper()
	return urlOf(t, createDatabase(t, "template1"))
}

// Template is a database that is prepared once and copied for each test, which is faster than migrating each database.
// The zero value is ready for use, and is safe for concurrent use.
type Template struct {
	mu sync.Mutex
	// name is empty until the template has been prepared.
	name string
}

// URL returns the URL of a new copy. The first call passes an empty database to prepare, which must close all its
// connections. All calls must have an equivalent function. Under -short, URL skips the test.
func (tp *Template) URL(t testing.TB, prepare func(url string) error) string {
	t.Helper()
	tp.mu.Lock()
	defer tp.mu.Unlock()
	if tp.name == "" {
		name := createDatabase(t, "template1")
		if err := prepare(urlOf(t, name)); err != nil {
			t.Fatal(err)
		}

		tp.name = name
	}

	return urlOf(t, createDatabase(t, tp.name))
}

// createDatabase copies a database, and returns the name of the copy.
func createDatabase(t testing.TB, template string) string {
	t.Helper()
	testmode.RequireServers(t)

	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	// Without fsync, copying the files takes a quarter of the CPU time of the default strategy, which logs each page.
	name := fmt.Sprintf("test_%d", databases.Add(1))
	statement := fmt.Sprintf("CREATE DATABASE %s TEMPLATE %s STRATEGY FILE_COPY", name, template)

	conn, err := pgx.Connect(ctx, server.URL())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close(ctx) }()

	if _, err := conn.Exec(ctx, statement); err != nil {
		t.Fatal(err)
	}

	return name
}

func urlOf(t testing.TB, database string) string {
	t.Helper()
	databaseURL, err := url.Parse(server.URL())
	if err != nil {
		t.Fatal(err)
	}

	databaseURL.Path = "/" + database
	return databaseURL.String()
}
