package harness

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/testkit/containers"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// Limited is a process with limited memory. The kernel kills it if it needs more.
type Limited struct {
	*containers.Program
	// Ops is the base URL of the operations port. Dir is the data directory.
	Ops, Dir string
	// Cores, if set before Start, limits the CPU time.
	Cores float64

	role   *Role
	memory int64 // the limit in bytes
}

// Limited is like Serve, but the process may use only the given number of bytes of memory, and it does not run until
// Start is called.
func (s *System) Limited(t testing.TB, memory int64, roles string, flags ...string) *Limited {
	t.Helper()
	r := s.role(t, roles, flags)
	return &Limited{Ops: r.Ops, Dir: r.Dir, role: r, memory: memory}
}

// Start starts the process, or restarts it after it has ended. It ends at the latest with the given test.
func (l *Limited) Start(t testing.TB) {
	t.Helper()
	l.Program = containers.Run(t, l.role.name, containers.Limits{
		Memory: l.memory,
		Cores:  l.Cores,
		Env:    l.role.settings,
		Dirs:   []string{l.Dir},
	}, Binary(t), l.role.args...)
}

// Await waits until check returns nil. It fails the test immediately if the process ends.
func (l *Limited) Await(t testing.TB, within time.Duration, what string, check func() error) {
	t.Helper()
	poll.Eventually(t, within, what, func() error {
		if err := l.Ended(t.Context()); err != nil {
			t.Fatalf("%s, which had %d MiB resident: %v", l.role.name, l.Peak()>>20, err)
		}

		l.Peak() // sample the memory while the process is alive
		return check()
	})
}

// AwaitReady waits until the process is ready.
func (l *Limited) AwaitReady(t testing.TB, within time.Duration) {
	t.Helper()
	l.Await(t, within, l.role.name+" becomes ready", func() error { return checkReady(t.Context(), l.Ops) })
}

// RunLimited runs a client command with limited memory and waits until it ends. The command may write to dir, which is
// also its TMPDIR. RunLimited returns the output, the peak resident memory in bytes, and a *containers.Exit that
// describes how the command ended.
func (s *System) RunLimited(
	t testing.TB,
	memory int64,
	dir string,
	timeout time.Duration,
	args ...string,
) (out string, peak int64, err error) {
	t.Helper()
	program := containers.Run(t, args[0], containers.Limits{
		Memory: memory,
		Env:    append([]string{"TMPDIR=" + dir, "CQRSFLOW_BY=" + Operator}, s.Settings...),
		Dirs:   []string{dir},
	}, Binary(t), args...)
	poll.Eventually(t, timeout, fmt.Sprintf("%v ends", args), func() error {
		program.Peak() // sample the memory while the process is alive
		if err = program.Ended(t.Context()); err == nil {
			return errors.New("it is running")
		}

		return nil
	})
	return program.Output(t.Context()), program.Peak(), err
}
