package harness

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

// environ returns this process's environment, with all CQRSFLOW_ variables replaced by the given settings. The
// author of changes is Operator, unless a setting overrides it.
func environ(settings ...string) []string {
	inherited := slices.DeleteFunc(os.Environ(), func(s string) bool { return strings.HasPrefix(s, "CQRSFLOW_") })
	return slices.Concat(inherited, []string{"CQRSFLOW_BY=" + Operator}, settings)
}

// Output collects the output of a process. It is safe for concurrent use.
type Output struct {
	mu struct {
		sync.Mutex
		b bytes.Buffer
	}
}

// Write implements io.Writer.
func (o *Output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.mu.b.Write(p)
}

// String returns everything that was written so far.
func (o *Output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.mu.b.String()
}

// tail returns the end of s, for failure messages.
func tail(s string) string {
	const maxBytes = 8 << 10
	if len(s) > maxBytes {
		return "…" + s[len(s)-maxBytes:]
	}

	return s
}

// Process is a running cqrsflow.
type Process struct {
	Name   string
	Stdout Output
	Stderr Output

	cmd   *exec.Cmd
	ended chan struct{}
	// err is the result of Wait. Read it only after ended is closed.
	err error
}

// Start starts the binary. The process is killed if it still runs when the test ends. If the test has failed, the end
// of the process's output is logged.
func Start(t testing.TB, name string, settings []string, args ...string) *Process {
	t.Helper()
	return StartProgram(t, Binary(t), name, settings, args...)
}

// StartProgram is like Start, for the executable at path.
func StartProgram(t testing.TB, path, name string, settings []string, args ...string) *Process {
	t.Helper()
	process := &Process{Name: name, cmd: exec.Command(path, args...), ended: make(chan struct{})}
	process.cmd.Env = environ(settings...)
	process.cmd.SysProcAttr = dieWithTest()
	process.cmd.Stdout = &process.Stdout
	process.cmd.Stderr = &process.Stderr
	if err := process.cmd.Start(); err != nil {
		t.Fatalf("start %s: %v", name, err)
	}

	go func() {
		process.err = process.cmd.Wait()
		close(process.ended)
	}()
	t.Cleanup(func() {
		_ = process.cmd.Process.Kill()
		<-process.ended
		if t.Failed() {
			t.Logf("%s (%s)\nstdout: %s\nstderr: %s", name, process.state(), tail(process.Stdout.String()),
				tail(process.Stderr.String()))
		}
	})
	return process
}

// PID returns the process ID.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Ended returns a channel that is closed when the process has ended.
func (p *Process) Ended() <-chan struct{} { return p.ended }

// Running reports whether the process has not ended.
func (p *Process) Running() bool {
	select {
	case <-p.ended:
		return false
	default:
		return true
	}
}

// state describes whether the process runs, or how it has ended, for failure messages.
func (p *Process) state() string {
	if p.Running() {
		return "running"
	}

	return p.cmd.ProcessState.String()
}

// Kill9 ends the process with SIGKILL. It returns an error if the process had already ended.
func (p *Process) Kill9() error {
	if !p.Running() {
		return fmt.Errorf("%s had ended before it was killed: %s\n%s", p.Name, p.state(), tail(p.Stderr.String()))
	}

	if err := p.cmd.Process.Kill(); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return fmt.Errorf("kill %s: %w", p.Name, err)
	}

	<-p.ended
	status, ok := p.cmd.ProcessState.Sys().(syscall.WaitStatus)
	if !ok || !status.Signaled() || status.Signal() != syscall.SIGKILL {
		return fmt.Errorf("%s was not killed: %s", p.Name, p.state())
	}

	return nil
}

// Freeze suspends the process with SIGSTOP. Its connections stay open, but it does not respond until Thaw is called.
func (p *Process) Freeze() error { return p.cmd.Process.Signal(syscall.SIGSTOP) }

// Thaw lets a frozen process continue.
func (p *Process) Thaw() error { return p.cmd.Process.Signal(syscall.SIGCONT) }

// Stop sends SIGINT, as Ctrl-C does, and expects the process to exit with code 0.
func (p *Process) Stop(t testing.TB) {
	t.Helper()
	if code := p.Interrupt(t); code != 0 {
		t.Fatalf("%s ended with code %d\n%s", p.Name, code, tail(p.Stderr.String()))
	}
}

// Terminate sends SIGTERM, as Kubernetes does, and expects the process to exit with code 0.
func (p *Process) Terminate(t testing.TB) {
	t.Helper()
	if !p.Running() {
		t.Fatalf("%s has already ended: %s\n%s", p.Name, p.state(), tail(p.Stderr.String()))
	}

	if err := p.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatalf("terminate %s: %v", p.Name, err)
	}

	if code := p.Exit(t); code != 0 {
		t.Fatalf("%s ended with code %d\n%s", p.Name, code, tail(p.Stderr.String()))
	}
}

// Interrupt sends SIGINT, waits for the process to end, and returns its exit code.
func (p *Process) Interrupt(t testing.TB) int {
	t.Helper()
	if !p.Running() {
		t.Fatalf("%s has already ended: %s\n%s", p.Name, p.state(), tail(p.Stderr.String()))
	}

	if err := p.cmd.Process.Signal(os.Interrupt); err != nil {
		t.Fatalf("interrupt %s: %v", p.Name, err)
	}

	return p.Exit(t)
}

// Exit waits for the process to end and returns its exit code.
func (p *Process) Exit(t testing.TB) int {
	t.Helper()
	select {
	case <-p.ended:
		return p.cmd.ProcessState.ExitCode()
	case <-time.After(Timeout):
		t.Fatalf("%s does not end\n%s", p.Name, tail(p.Stderr.String()))
		return 0
	}
}

// Result is the result of a command.
type Result struct {
	Code   int
	Stdout string
	Stderr string
}

// String returns the exit code and the end of the output, for failure messages.
func (r Result) String() string {
	return fmt.Sprintf("exit code %d\nstdout: %s\nstderr: %s", r.Code, tail(r.Stdout), tail(r.Stderr))
}

// Run runs a command and waits until it ends.
func Run(t testing.TB, settings []string, stdin string, args ...string) Result {
	t.Helper()
	return RunProgram(t, Binary(t), settings, stdin, args...)
}

// RunProgram is like Run, for the executable at path.
func RunProgram(t testing.TB, path string, settings []string, stdin string, args ...string) Result {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), path, args...)
	cmd.Env = environ(settings...)
	cmd.Stdin = strings.NewReader(stdin)
	var stdout, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	err := cmd.Run()
	_, exited := errors.AsType[*exec.ExitError](err)
	if err != nil && !exited {
		t.Fatalf("run %v: %v", args, err)
	}

	return Result{Code: cmd.ProcessState.ExitCode(), Stdout: stdout.String(), Stderr: stderr.String()}
}
