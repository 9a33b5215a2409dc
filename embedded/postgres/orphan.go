//go:build unix

package postgres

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

// orphanTimeout is how long an orphaned server may take to end without a checkpoint.
const orphanTimeout = 2 * time.Second

// stopOrphanedServer ends the processes of an earlier server that still use the directory. The caller must hold the
// directory's lock, which means that their parent is gone. It also removes that server's socket directory, and its pid
// file if another process has that number by now, since PostgreSQL would not start then.
func (cl *cluster) stopOrphanedServer(ctx context.Context, logger *slog.Logger) error {
	pid := cl.postmaster()
	if err := cl.stopProcesses(ctx, pid, logger); err != nil {
		return err
	}

	cl.removeSocketDir()
	if pid != 0 && isAlive(pid) {
		logger.Info("removing a stale postmaster.pid", "pid", pid)
		if err := os.Remove(filepath.Join(cl.pgdata, "postmaster.pid")); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}

	return nil
}

// stopProcesses ends the server like Close, and uses stronger signals for processes that do not end. Children normally
// end on their own when the server is gone, so those that remain are stuck.
func (cl *cluster) stopProcesses(ctx context.Context, postmaster int, logger *slog.Logger) error {
	for _, try := range []struct {
		signal  syscall.Signal
		timeout time.Duration
	}{{syscall.SIGINT, fastTimeout}, {syscall.SIGQUIT, orphanTimeout}, {syscall.SIGKILL, immediateTimeout}} {
		pids, err := cl.processes(ctx, postmaster)
		if err != nil {
			return err
		}
		if len(pids) == 0 {
			return nil
		}

		if try.signal == syscall.SIGINT {
			if !slices.Contains(pids, postmaster) {
				continue
			}

			pids = []int{postmaster} // for a child, this signal only cancels its query
		}

		logger.Warn("ending a PostgreSQL that an earlier process left running",
			"pids", pids, "signal", try.signal.String())
		for _, pid := range pids {
			if err := syscall.Kill(pid, try.signal); err != nil && !errors.Is(err, syscall.ESRCH) {
				return fmt.Errorf("signal process %d: %w", pid, err)
			}
		}

		if err := cl.waitForExit(ctx, postmaster, try.timeout); err != nil {
			return err
		}
	}

	pids, err := cl.processes(ctx, postmaster)
	if err == nil && len(pids) > 0 {
		err = fmt.Errorf("processes %v do not end", pids)
	}

	return err
}

// waitForExit returns when no process is left, or after the timeout.
func (cl *cluster) waitForExit(ctx context.Context, postmaster int, timeout time.Duration) error {
	for began := time.Now(); time.Since(began) < timeout; {
		pids, err := cl.processes(ctx, postmaster)
		if err != nil || len(pids) == 0 {
			return err
		}

		// They are not this process's children, so it can only poll.
		if err := backoff.Sleep(ctx, 10*time.Millisecond); err != nil {
			return err
		}
	}

	return nil
}

// processes returns the IDs of the server processes that use the directory. On Linux, these are the processes named
// postgres whose working directory it is, which is true for all processes of a server. On other systems, it is the
// process in the pid file, if its command line contains the directory. Unrelated processes that have got the same ID
// are never included.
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

		// fails for a zombie, and for other users' processes
		cwd, err := os.Stat(filepath.Join("/proc", e.Name(), "cwd"))
		if err == nil && os.SameFile(cwd, pgdata) {
			pids = append(pids, pid)
		}
	}

	return pids, nil
}

// postmaster returns the process ID in postmaster.pid, or 0 if the file is missing or incomplete.
func (cl *cluster) postmaster() int {
	raw, err := os.ReadFile(filepath.Join(cl.pgdata, "postmaster.pid"))
	if err != nil {
		return 0
	}

	line, _, _ := strings.Cut(string(raw), "\n")
	pid, _ := strconv.Atoi(strings.TrimSpace(line))
	return pid
}

func isAlive(pid int) bool {
	err := syscall.Kill(pid, 0)
	return err == nil || errors.Is(err, syscall.EPERM)
}
