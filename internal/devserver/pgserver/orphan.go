//go:build unix

package pgserver

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
)

// orphanTimeout is how long a server that an earlier process left running may take to exit after SIGQUIT.
const orphanTimeout = 2 * time.Second

// stopOrphanedServer stops the processes of an earlier server that still use the directory. The caller must hold the
// directory's lock, which proves that their parent is gone. It also removes the earlier server's socket directory. If
// another process now has the ID in postmaster.pid, it removes that file, because PostgreSQL would not start.
func (cl *cluster) stopOrphanedServer(ctx context.Context, logger *slog.Logger) error {
	pid := cl.postmaster()
	if err := cl.stopProcesses(ctx, pid, logger); err != nil {
		return err
	}

	cl.removeSocketDir()
	if pid != 0 && isAlive(pid) {
		logger.Info("removing a stale postmaster.pid", "pid", pid)
		err := os.Remove(filepath.Join(cl.pgdata, "postmaster.pid"))
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}

	return nil
}

// stopProcesses stops the server like Close, and sends stronger signals to processes that do not exit. The postmaster
// argument is the ID of the server's main process. Its children normally exit with it, so any children that remain are
// stuck.
func (cl *cluster) stopProcesses(ctx context.Context, postmaster int, logger *slog.Logger) error {
	steps := []stopStep{
		{signal: syscall.SIGINT, timeout: fastTimeout},
		{signal: syscall.SIGQUIT, timeout: orphanTimeout},
		{signal: syscall.SIGKILL, timeout: immediateTimeout},
	}
	for _, step := range steps {
		pids, err := cl.processes(ctx, postmaster)
		if err != nil {
			return err
		}
		if len(pids) == 0 {
			return nil
		}

		if step.signal == syscall.SIGINT {
			if !slices.Contains(pids, postmaster) {
				continue
			}

			pids = []int{postmaster} // for a child, this signal only cancels its query
		}

		logger.Warn("ending a PostgreSQL that an earlier process left running",
			"pids", pids, "signal", step.signal.String())
		for _, pid := range pids {
			if err := syscall.Kill(pid, step.signal); err != nil && !errors.Is(err, syscall.ESRCH) {
				return fmt.Errorf("signal process %d: %w", pid, err)
			}
		}

		if err := cl.waitForExit(ctx, postmaster, step.timeout); err != nil {
			return err
		}
	}

	pids, err := cl.processes(ctx, postmaster)
	if err != nil {
		return err
	}
	if len(pids) > 0 {
		return fmt.Errorf("processes %v do not exit", pids)
	}

	return nil
}

// waitForExit returns when no process is left, or after the timeout.
func (cl *cluster) waitForExit(ctx context.Context, postmaster int, timeout time.Duration) error {
	for began := time.Now(); time.Since(began) < timeout; {
		pids, err := cl.processes(ctx, postmaster)
		if err != nil || len(pids) == 0 {
			return err
		}

		// These processes are not children of this process, so polling is the only way to wait.
		if err := backoff.Sleep(ctx, 10*time.Millisecond); err != nil {
			return err
		}
	}

	return nil
}

// processes returns the IDs of the server processes that use the directory. On Linux, these are the processes named
// postgres that have the data directory as their working directory, as all processes of a server do. On other systems,
// the result is the process in postmaster.pid, if its command line contains the directory. Unrelated processes that
// have reused the ID are never included.
func (cl *cluster) processes(ctx context.Context, postmaster int) ([]int, error) {
	if runtime.GOOS != "linux" {
		if postmaster == 0 || !isAlive(postmaster) {
			return nil, nil
		}

		out, err := exec.CommandContext(ctx, "ps", "-ww", "-o", "command=", "-p", strconv.Itoa(postmaster)).Output()
		if err != nil || !bytes.Contains(out, []byte("postgres")) || !bytes.Contains(out, []byte(cl.pgdata)) {
			return nil, ctx.Err() // ps fails for a process that has just ended
		}

		return []int{postmaster}, nil
	}

	pgdata, err := os.Stat(cl.pgdata)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}

	entries, err := os.ReadDir("/proc")
	if err != nil {
		return nil, fmt.Errorf("list processes: %w", err)
	}

	var pids []int
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err != nil {
			continue
		}

		comm, err := os.ReadFile(filepath.Join("/proc", e.Name(), "comm"))
		if err != nil || !bytes.HasPrefix(comm, []byte("postgres")) {
			continue
		}

		// Stat fails for a zombie and for the processes of other users.
		cwd, err := os.Stat(filepath.Join("/proc", e.Name(), "cwd"))
		if err == nil && os.SameFile(cwd, pgdata) {
			pids = append(pids, pid)
		}
	}

	return pids, nil
}

// postmaster returns the ID of the server's main process from postmaster.pid, or 0 if the file is missing or
// incomplete.
func (cl *cluster) postmaster() int {
	raw, err := os.ReadFile(filepath.Join(cl.pgdata, "postmaster.pid"))
	if err != nil {
		return 0
	}

	line, _, _ := strings.Cut(string(raw), "\n")
	pid, _ := strconv.Atoi(strings.TrimSpace(line))
	return pid
}

// isAlive reports whether a process with the ID exists. Signal 0 checks this without affecting the process.
func isAlive(pid int) bool {
	err := syscall.Kill(pid, 0)
	return err == nil || errors.Is(err, syscall.EPERM)
}
