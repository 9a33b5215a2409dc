//go:build unix

package pgserver

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/internal/base/safefile"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

const (
	// fastTimeout limits PostgreSQL's "fast" shutdown (SIGINT), which first writes all data to disk.
	fastTimeout = 30 * time.Second
	// immediateTimeout limits the "immediate" shutdown (SIGQUIT), which skips that step.
	immediateTimeout = 5 * time.Second
)

// settings are given on the command line, so that a change also applies to existing data directories.
//
// The last transactions may be lost if the machine crashes (synchronous_commit), because a read model and its
// checkpoint commit together, and projections repeat lost transactions. But nothing may be corrupted, so fsync stays
// on.
var settings = []string{
	"listen_addresses=",
	"unix_socket_permissions=0700",
	"fsync=on",
	"full_page_writes=on",
	"synchronous_commit=off",
	"wal_level=minimal",
	"max_wal_senders=0",
	"jit=off",
	"timezone=UTC",
	"log_timezone=UTC",
	"logging_collector=off",
	"log_destination=stderr",
	"cluster_name=cqrsflow",
}

// disposableSettings override settings for Config.Disposable. Parallel tests share one server, and each has its pools.
var disposableSettings = []string{"fsync=off", "full_page_writes=off", "max_connections=400"}

// stopStep is one attempt to stop a server: a signal, and how long to wait before the next attempt.
type stopStep struct {
	signal  syscall.Signal
	timeout time.Duration
}

// process is a running server process.
type process struct {
	os      *os.Process
	logPath string
	done    chan struct{} // closed when it has ended
	err     error         // its exit error; valid after done is closed
}

// run starts the server, with an empty log file.
func (cl *cluster) run(bin *binaries, socket string, isDisposable bool) (*process, error) {
	all := settings
	if isDisposable {
		all = slices.Concat(settings, disposableSettings)
	}

	args := []string{"-p", socketPort, "-k", socket}
	for _, s := range all {
		args = append(args, "-c", s)
	}

	cmd, cleanup, err := cl.command(context.Background(), bin.path("postgres"), cl.pgdata, args...)
	if err != nil {
		return nil, err
	}
	defer cleanup()

	proc := &process{logPath: filepath.Join(cl.dir, logName), done: make(chan struct{})}
	log, err := safefile.OpenFile(proc.logPath, os.O_CREATE|os.O_WRONLY|os.O_TRUNC|os.O_APPEND)
	if err != nil {
		return nil, err
	}
	defer log.Close()

	cmd.Stdout = log
	cmd.Stderr = log
	setDeathSignal(cmd.SysProcAttr)

	started := make(chan error, 1)
	go proc.startAndWait(cmd, started)
	if err := <-started; err != nil {
		return nil, fmt.Errorf("start %s as %s: %w", cmd.Path, cl.account, err)
	}

	return proc, nil
}

// startAndWait starts the process and waits for its end on the same thread, because the kernel sends deathSignal to the
// server as soon as the thread that started the process ends.
func (p *process) startAndWait(cmd *exec.Cmd, started chan<- error) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if isMainThread() {
		// The file watcher air interrupts the children of the main thread together with this process. The server would
		// then stop before its clients. While this goroutine holds the main thread, the next one gets another thread.
		var other sync.WaitGroup
		other.Go(func() { p.startAndWait(cmd, started) })
		other.Wait()
		return
	}

	if err := cmd.Start(); err != nil {
		started <- err
		return
	}

	p.os = cmd.Process
	started <- nil
	p.err = cmd.Wait()
	close(p.done)
}

// stop ends the server and waits for it.
func (p *process) stop(logger *slog.Logger) error {
	if p.hasEnded() {
		return fmt.Errorf("the server had already ended: %w", p.exitError())
	}

	steps := []stopStep{
		{signal: syscall.SIGINT, timeout: fastTimeout},
		{signal: syscall.SIGQUIT, timeout: immediateTimeout},
		{signal: syscall.SIGKILL, timeout: immediateTimeout},
	}
	for _, step := range steps {
		if step.signal != syscall.SIGINT {
			logger.Warn("PostgreSQL did not end in time", "next_signal", step.signal.String())
		}

		if err := p.os.Signal(step.signal); err != nil && !errors.Is(err, os.ErrProcessDone) {
			return fmt.Errorf("signal process %d: %w", p.os.Pid, err)
		}

		select {
		case <-p.done:
			if step.signal == syscall.SIGINT && p.err != nil {
				return p.exitError()
			}

			return nil
		case <-time.After(step.timeout):
		}
	}

	return fmt.Errorf("process %d does not exit", p.os.Pid)
}

func (p *process) hasEnded() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

// exitError returns an error with the server's exit status and the end of its log.
func (p *process) exitError() error {
	err := p.err
	if err == nil {
		err = errors.New("exit status 0")
	}

	raw, _ := os.ReadFile(p.logPath)
	return fmt.Errorf("postgres: %w; the end of %s:\n%s", err, p.logPath, lastLines(string(raw), 10))
}

// waitReady returns when the server accepts queries and the database exists.
func waitReady(ctx context.Context, p *process, socket string) error {
	for pause := time.Millisecond; ; pause = min(2*pause, 50*time.Millisecond) {
		err := ensureDatabase(ctx, socket)
		if err == nil {
			return nil
		}

		select {
		case <-time.After(pause):
		case <-p.done:
			return p.exitError()
		case <-ctx.Done():
			return fmt.Errorf("wait until the server responds: %w (last error: %w)", ctx.Err(), err)
		}
	}
}

// ensureDatabase connects to the server, and creates the database if it does not exist.
func ensureDatabase(ctx context.Context, socket string) error {
	conn, err := pgx.Connect(ctx, socketURL(socket, databaseName))
	if err == nil {
		return conn.Close(ctx)
	}

	const noSuchDatabase = "3D000"
	if pg.SQLState(err) != noSuchDatabase {
		return err
	}

	conn, err = pgx.Connect(ctx, socketURL(socket, "postgres"))
	if err != nil {
		return err
	}

	_, err = conn.Exec(ctx, "CREATE DATABASE "+databaseName)
	return errors.Join(err, conn.Close(ctx))
}
