//go:build integration || full

package cli

import (
	"encoding/json"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/internal/devserver/pgserver"
	"github.com/cqrsflow/cqrsflow/internal/http/ops"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

// server is a process of `cqrsflow serve`.
type server struct {
	*running
	ops string
}

// serving reports whether the process is ready, and decides the commands of at least one partition.
func (s *server) serving() bool {
	resp, err := http.Get("http://" + s.ops + "/readyz")
	if err != nil {
		return false
	}
	defer resp.Body.Close()
	var r ops.Readiness
	if err := json.NewDecoder(resp.Body).Decode(&r); err != nil || !r.Ready {
		return false
	}

	for _, p := range r.Parts {
		if p.Name == "command" {
			return p.Reason != "0 partitions"
		}
	}

	return false
}

// Several processes work on one host and in one data directory, although neither instances nor ports are named. One
// that was killed gets its place back.
func TestProcessesShareHostAndDirectory(t *testing.T) {
	testmode.RequireFull(t)
	t.Parallel()
	db, err := pgserver.Start(t.Context(), pgserver.Config{DataDir: t.TempDir(), Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	kafka := brokers(t)
	if code, out, errs := runCLI(t, "", nil, "topology", "apply", "--replication", "1", "--partitions", "4",
		"--kafka-brokers", kafka); code != 0 {
		t.Fatalf("apply: %d\n%s%s", code, out, errs)
	}

	dir := t.TempDir()
	start := func() *server {
		s := &server{
			running: spawnCommand(t, os.Args[0], dir, "serve", "--policy-mode", "off", "--roles",
				"command,react,project",
				"--kafka-brokers", kafka, "--postgres-url", db.URL(), "--data", dir, "--processor-session-timeout",
				"6s", "--log-format", "json"),
		}
		poll.Within(t, time.Minute, "the operations port", func() bool {
			if m := regexp.MustCompile(`"ops":"([^"]+)"`).FindStringSubmatch(s.stderr.String()); m != nil {
				s.ops = m[1]
			}

			return s.ops != ""
		})
		return s
	}
	// owner returns the ID of the process that has the numbered folder.
	owner := func(n int) string {
		b, err := os.ReadFile(filepath.Join(dir, "processes", strconv.Itoa(n)))
		if err != nil {
			t.Fatal(err)
		}

		return strings.TrimSpace(string(b))
	}

	first, second := start(), start()
	both := func() bool { return first.serving() && second.serving() }
	poll.Within(t, time.Minute, "both processes serve", both)
	if first.ops == second.ops || owner(0) != strconv.Itoa(first.pid) || owner(1) != strconv.Itoa(second.pid) {
		t.Errorf("the processes %d and %d have the ports %s and %s and the files of %s and %s",
			first.pid, second.pid, first.ops, second.ops, owner(0), owner(1))
	}

	buy := func(when string, purchases int) {
		t.Helper()
		code, out, errs := runCLI(t, "", nil, "import", "cdnow", cdnowFile(t, purchases), "--kafka-brokers", kafka,
			"--postgres-url", db.URL(), "--by", "on-call")
		if code != 0 {
			t.Fatalf("%s: %d\n%s%s", when, code, out, errs)
		}

		// Each purchase passes the processors, a reactor, the processors again and a projection.
		poll.Within(t, time.Minute, "all purchases are recorded with their customers", func() bool {
			return recorded(t, db.URL()) == purchases
		})
	}
	buy("with two processes", 500)

	second.kill()
	second.wait()
	second = start()
	if owner(0) != strconv.Itoa(first.pid) || owner(1) != strconv.Itoa(second.pid) {
		t.Errorf("after a kill -9, the files of %d and %d belong to %s and %s",
			first.pid, second.pid, owner(0), owner(1))
	}

	poll.Within(t, time.Minute, "both processes serve again", both)
	buy("after a kill -9", 1000)
	// The processes share the stores. There may be spare ones, where an owner was slow to close its own.
	if stores, err := filepath.Glob(filepath.Join(dir, "stores", "cqrsflow", "order", "?")); err != nil ||
		len(stores) != 4 {
		t.Errorf("4 partitions have the stores %v, %v", stores, err)
	}

	if entries, err := filepath.Glob(filepath.Join(dir, "processes", "[0-9]*")); err != nil || len(entries) != 2 {
		t.Errorf("there are files for %d processes: %v", len(entries), err)
	}

	for _, s := range []*server{first, second} {
		// Both kinds of members begin a new session when another process has their identity.
		if text := s.stderr.String(); strings.Contains(text, "starting a new session\",\"error") ||
			strings.Contains(text, "the reactor failed") {
			t.Errorf("a session failed:\n%s", text)
		}

		s.stop()
		if code := s.wait(); code != 0 {
			t.Errorf("serve ended with %d\n%s", code, s.stderr)
		}
	}
}

// recorded returns the number of purchases that the read model of customers has.
func recorded(t *testing.T, url string) (purchases int) {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close(t.Context()) }()
	err = conn.QueryRow(t.Context(), "SELECT coalesce(sum(orders), 0)::bigint FROM cqrsflow_views.customers").
		Scan(&purchases)
	if err != nil {
		t.Fatal(err)
	}

	return purchases
}
