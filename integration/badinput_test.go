//go:build integration || full

package integration_test

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
)

// A command that fails reports the cause and how to fix it. The exit code is 2 for wrong usage, and 1 for any other
// cause.
func TestErrorsNameCauseAndFix(t *testing.T) {
	t.Parallel()
	dev := harness.NewDev(t)
	running := dev.Start(t)
	taken := takenAddr(t)
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}

	// Adds a free port and an empty directory, so that a case fails only for the reason that it tests.
	isolated := func(t *testing.T, args ...string) []string {
		return append(args, "--ops", harness.FreeAddr(t), "--data", t.TempDir())
	}
	const unreachable = "127.0.0.1:1"
	for name, c := range map[string]struct {
		args       func(t *testing.T) []string
		code       int
		wantOutput []string
	}{
		"dev: HTTP port taken": {func(t *testing.T) []string {
			return isolated(t, "dev", "--http", taken, "--kafka", harness.FreeAddr(t))
		}, 1, []string{taken, "--http"}},
		"dev: operations port taken": {func(t *testing.T) []string {
			return []string{
				"dev", "--ops", taken, "--http", harness.FreeAddr(t), "--kafka", harness.FreeAddr(t),
				"--data", t.TempDir(),
			}
		}, 1, []string{taken, "--ops"}},
		"dev: Kafka port taken": {func(t *testing.T) []string {
			return isolated(t, "dev", "--kafka", taken, "--http", harness.FreeAddr(t))
		}, 1, []string{taken, "--kafka"}},
		"dev: directory in use": {func(t *testing.T) []string {
			return []string{
				"dev", "--data", dev.Dir, "--http", harness.FreeAddr(t), "--ops", harness.FreeAddr(t),
				"--kafka", harness.FreeAddr(t),
			}
		}, 1, []string{dev.Dir, "another cqrsflow is running", "--data"}},
		"dev: reset beside a PostgreSQL of one's own": {func(t *testing.T) []string {
			return isolated(t, "dev", "--reset", "--postgres-url", running.Postgres, "--http", harness.FreeAddr(t),
				"--kafka", harness.FreeAddr(t))
		}, 1, []string{"--reset", "CQRSFLOW_POSTGRES_URL", "empty that database"}},
		"dev: directory cannot be made": {func(t *testing.T) []string {
			return []string{
				"dev", "--data", filepath.Join(file, "below"), "--http", harness.FreeAddr(t), "--ops",
				harness.FreeAddr(t), "--kafka", harness.FreeAddr(t),
			}
		}, 1, []string{file, "--data"}},
		"dev: no such file to import": {func(t *testing.T) []string {
			return isolated(t, "dev", "--http", harness.FreeAddr(t), "--kafka", harness.FreeAddr(t), "--import",
				filepath.Join(file, "none"))
		}, 1, []string{"none"}},
		"serve: operations port taken": {func(t *testing.T) []string {
			return []string{
				"serve", "--roles", "command", "--kafka-brokers", running.Brokers, "--ops", taken,
				"--data", t.TempDir(),
			}
		}, 1, []string{taken, "--ops"}},
		"serve: HTTP port taken": {func(t *testing.T) []string {
			return isolated(t, "serve", "--roles", "api", "--kafka-brokers", running.Brokers, "--postgres-url",
				running.Postgres,
				"--elasticsearch-url", "http://"+unreachable, "--http", taken)
		}, 1, []string{taken, "--http"}},
		"serve: directory cannot be made": {func(t *testing.T) []string {
			return []string{
				"serve", "--roles", "command", "--kafka-brokers", running.Brokers, "--ops",
				harness.FreeAddr(t), "--data", filepath.Join(file, "below"),
			}
		}, 1, []string{file, "--data"}},
		"serve: no Kafka": {func(t *testing.T) []string {
			return isolated(t, "serve", "--roles", "command", "--kafka-brokers", unreachable)
		}, 1, []string{unreachable, "CQRSFLOW_KAFKA_BROKERS"}},
		"serve: no PostgreSQL": {func(t *testing.T) []string {
			return isolated(t, "serve", "--roles", "project", "--kafka-brokers", running.Brokers, "--postgres-url",
				"postgres://"+unreachable+"/none",
				"--elasticsearch-url", "http://"+unreachable)
		}, 1, []string{unreachable, "PostgreSQL", "CQRSFLOW_POSTGRES_URL"}},
		"serve: no topics": {func(t *testing.T) []string {
			return isolated(t, "serve", "--roles", "command", "--kafka-brokers", running.Brokers, "--prefix", "other")
		}, 1, []string{"other.order.", "topology apply"}},
		"serve: a setting is missing": {func(t *testing.T) []string {
			return isolated(t, "serve", "--roles", "project", "--kafka-brokers", running.Brokers)
		}, 2, []string{"project", "CQRSFLOW_POSTGRES_URL"}},
		"serve: policies without keys": {func(t *testing.T) []string {
			return isolated(t, "serve", "--roles", "command", "--kafka-brokers", running.Brokers, "--policy-mode",
				"enforce")
		}, 2, []string{"CQRSFLOW_PRINCIPAL_KEYS", "--policy-mode"}},
		"serve: no roles": {func(t *testing.T) []string { return []string{"serve"} }, 2, []string{"--roles"}},
		"serve: unknown role": {func(t *testing.T) []string {
			return []string{"serve", "--roles", "dance"}
		}, 2, []string{"dance", "project"}},
		"dev: unknown flag": {
			func(t *testing.T) []string { return []string{"dev", "--port", "1"} },
			2,
			[]string{"--port"},
		},
		"dev: bad address": {
			func(t *testing.T) []string { return []string{"dev", "--http", "8080"} },
			2,
			[]string{"--http", "8080"},
		},
		"publish: no Kafka": {func(t *testing.T) []string {
			return []string{"publish", "order/o-1", "pay", "--kafka-brokers", unreachable}
		}, 1, []string{unreachable, "CQRSFLOW_KAFKA_BROKERS"}},
		"publish: no server given": {func(t *testing.T) []string {
			return []string{"publish", "order/o-1", "pay", "--data", t.TempDir()}
		}, 2, []string{"CQRSFLOW_KAFKA_BROKERS", "--data"}},
		"publish: malformed body": {func(t *testing.T) []string {
			return []string{"publish", "order/o-1", "annotate", `{"text":`, "--data", dev.Dir}
		}, 1, []string{"malformed"}},
		"import: no Kafka": {func(t *testing.T) []string {
			return []string{
				"import", "cdnow", "testdata/cdnow.txt.gz", "--kafka-brokers", unreachable, "--data", dev.Dir,
			}
		}, 1, []string{unreachable, "CQRSFLOW_KAFKA_BROKERS"}},
		"import: not such a file": {func(t *testing.T) []string {
			return []string{"import", "cdnow", "main_test.go", "--data", dev.Dir}
		}, 1, []string{"main_test.go", "line "}},
		"projection list: no operations port": {func(t *testing.T) []string {
			return []string{"projection", "list", "--data", dev.Dir, "--ops-url", "http://" + unreachable}
		}, 1, []string{unreachable, "CQRSFLOW_OPS_URL", "using your ops.url, and the dev on " + dev.Dir}},
		"jobs list: another system's token": {func(t *testing.T) []string {
			return []string{"jobs", "list", "--data", dev.Dir, "--token", "other"}
		}, 1, []string{"CQRSFLOW_TOKEN"}},
		"rebuild: no such projection": {func(t *testing.T) []string {
			return []string{"projection", "rebuild", "invoices", "--data", dev.Dir}
		}, 1, []string{"invoices", "erasures, experiments, history, orders, customers, daily_sales"}},
		"rebuild: nothing named": {func(t *testing.T) []string {
			return []string{"projection", "rebuild", "--data", dev.Dir}
		}, 2, []string{"--all"}},
		"projection drop: the active version": {func(t *testing.T) []string {
			return []string{"projection", "drop", "orders", "--version", "1", "--data", dev.Dir}
		}, 1, []string{"version 1", "active"}},
		"topology: no Kafka": {func(t *testing.T) []string {
			return []string{"topology", "verify", "--kafka-brokers", unreachable}
		}, 1, []string{unreachable, "CQRSFLOW_KAFKA_BROKERS"}},
		"verify: no PostgreSQL": {func(t *testing.T) []string {
			return []string{
				"verify", "order/o-1", "--kafka-brokers", running.Brokers, "--postgres-url",
				"postgres://" + unreachable + "/none",
			}
		}, 1, []string{unreachable, "CQRSFLOW_POSTGRES_URL"}},
		"jobs: no operations port": {func(t *testing.T) []string {
			return []string{"jobs", "list", "--data", dev.Dir, "--ops-url", "http://" + unreachable}
		}, 1, []string{unreachable, "CQRSFLOW_OPS_URL"}},
		"stream: no API": {func(t *testing.T) []string {
			return []string{"stream", "show", "order/o-1", "--server", "http://" + unreachable}
		}, 1, []string{unreachable, "CQRSFLOW_SERVER"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			began := time.Now()
			r := harness.Run(t, []string{"CQRSFLOW_POLICY_MODE=off"}, "", c.args(t)...) // most cases have no keys
			if r.Code != c.code {
				t.Errorf("want exit code %d: %s", c.code, r)
			}

			for _, s := range c.wantOutput {
				if !strings.Contains(r.Stdout+r.Stderr, s) {
					t.Errorf("the output lacks %q: %s", s, r)
				}
			}

			if took := time.Since(began); took > time.Minute {
				t.Errorf("it took %v to fail", took)
			}
		})
	}
	t.Cleanup(func() { // after the parallel cases
		if !dev.Running() {
			t.Errorf("the running dev was disturbed: %s", dev.Stderr.String())
		}
	})
}

// takenAddr returns an address on which this test listens.
func takenAddr(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return l.Addr().String()
}
