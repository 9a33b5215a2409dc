package harness

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/cqrsflow/cqrsflow/internal/config/datadir"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// Dev is a `cqrsflow dev` that keeps its data directory and its addresses across restarts.
type Dev struct {
	*Process
	// Dir is the data directory.
	Dir string

	args []string // the arguments of every start
	http string   // the address of the HTTP API
	ops  string   // the address of the operations port
}

// NewDev chooses a directory and addresses, but starts nothing. The flags apply to every start.
func NewDev(t testing.TB, flags ...string) *Dev {
	t.Helper()
	dev := &Dev{Dir: t.TempDir(), http: FreeAddr(t), ops: FreeAddr(t)}
	dev.args = append([]string{
		"dev", "--data", dev.Dir, "--http", dev.http, "--ops", dev.ops, "--kafka", FreeAddr(t),
		"--partitions", "4",
	}, flags...)
	// After dev was killed, its embedded PostgreSQL ends a little later. Wait for that before the directory is removed.
	t.Cleanup(func() {
		poll.Eventually(t, Timeout, "the embedded PostgreSQL ends", func() error {
			// The file is missing after a clean stop, but a killed server leaves it behind.
			text, _ := os.ReadFile(filepath.Join(dev.Dir, "postgres", "pgdata", "postmaster.pid"))
			line, _, _ := strings.Cut(string(text), "\n")
			if pid, err := strconv.Atoi(line); err == nil && !errors.Is(syscall.Kill(pid, 0), syscall.ESRCH) {
				return fmt.Errorf("process %d is running", pid)
			}

			return nil
		})
	})
	return dev
}

// Launch starts the process without waiting until it is ready.
func (d *Dev) Launch(t testing.TB, flags ...string) {
	t.Helper()
	// Tests also publish commands with the application's own publisher. Such commands are anonymous, so the anonymous
	// principal gets the "admin" role. Over HTTP, the gateway's routes need a token.
	settings := []string{"CQRSFLOW_TOKEN=" + Token, "CQRSFLOW_POLICY_ANONYMOUS_ROLES=admin"}
	d.Process = Start(t, "dev", settings, slices.Concat(d.args, flags)...)
}

// Start starts the process and waits until it is ready.
func (d *Dev) Start(t testing.TB, flags ...string) Target {
	t.Helper()
	d.Launch(t, flags...)
	d.AwaitReady(t)
	return d.Target(t)
}

// AwaitReady waits until the process is ready.
func (d *Dev) AwaitReady(t testing.TB) { AwaitReady(t, d.Process, "http://"+d.ops) }

// Target returns the addresses of the running dev, from its dev.json.
func (d *Dev) Target(t testing.TB) Target {
	t.Helper()
	var file *datadir.DevFile
	poll.Eventually(t, Timeout, "dev.json", func() (err error) {
		if !d.Running() {
			t.Fatalf("dev has ended: %s\n%s", d.state(), tail(d.Stderr.String()))
		}

		file, err = datadir.FindDevFile(d.Dir)
		if err != nil {
			return err
		}
		if file == nil || file.PID != d.PID() {
			return errors.New("this process has not written the file yet")
		}

		return nil
	})
	return Target{
		API:      file.Server,
		Ops:      file.Ops,
		Brokers:  file.Kafka,
		Prefix:   file.Prefix,
		Postgres: file.Postgres,
		Settings: []string{"CQRSFLOW_DATA=" + d.Dir},
	}
}

// AwaitReady waits until the operations port reports that the process is ready. It fails immediately if the process
// ends.
func AwaitReady(t testing.TB, p *Process, ops string) {
	t.Helper()
	poll.Eventually(t, Timeout, p.Name+" becomes ready", func() error {
		if !p.Running() {
			t.Fatalf("%s has ended: %s\n%s", p.Name, p.state(), tail(p.Stderr.String()))
		}

		return checkReady(t.Context(), ops)
	})
}
