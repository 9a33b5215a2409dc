package measure

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync/atomic"
)

// process is a running process of a program.
type process struct {
	*os.Process
	isKilled atomic.Bool
	ended    chan struct{}
}

func (p *pipeline) command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Env = p.environ
	cmd.Dir = p.dir
	return cmd
}

func (p *pipeline) logFile() string { return filepath.Join(p.dir, "output.log") }

// start starts the processes of the program.
func (p *pipeline) start() error { return p.startProcesses(p.program.commandLines(p)) }

// startProcesses starts processes with their arguments, by name. If one of them ends by itself, the measurement fails.
func (p *pipeline) startProcesses(commandLines map[string][]string) error {
	logFile, err := os.OpenFile(p.logFile(), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer logFile.Close()

	p.processes = map[string]*process{}
	for name, args := range commandLines {
		cmd := p.command(context.Background(), args...) // kill ends it
		cmd.Stdout = logFile
		cmd.Stderr = logFile
		if err := cmd.Start(); err != nil {
			return err
		}

		started := &process{Process: cmd.Process, ended: make(chan struct{})}
		p.processes[name] = started
		go func() {
			defer close(started.ended)
			_ = cmd.Wait() // the state has the result
			if !started.isKilled.Load() {
				p.fail(fmt.Errorf("the process %s has ended: %s", name, cmd.ProcessState))
			}
		}()
	}

	return nil
}

// kill ends all processes of the program with SIGKILL, and waits for them.
func (p *pipeline) kill() {
	for _, running := range p.processes {
		running.isKilled.Store(true)
		_ = running.Kill() // fails only if the process has already ended
	}

	for _, running := range p.processes {
		<-running.ended
	}

	p.processes = nil
}

// endOfLog returns the last output of the program, for an error message.
func (p *pipeline) endOfLog() string {
	const maxBytes = 3000
	text, err := os.ReadFile(p.logFile())
	if err != nil || len(text) == 0 {
		return ""
	}

	return "\nThe program's output ends with:\n" + string(text[max(0, len(text)-maxBytes):])
}
