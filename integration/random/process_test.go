//go:build integration || full

package random_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/integration/random/internal/bank"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

const (
	processCount = 2
	// gracePeriod is how long a process may take to stop, before it is killed.
	gracePeriod = 10 * time.Second
)

// process runs all roles. It keeps its addresses and its data across restarts. Overlapping steps can call its methods.
type process struct {
	t      *testing.T
	system *system
	name   string
	// api and ops are base URLs.
	api, ops           string
	kafka              *kafkaLink
	postgres           *link
	dataDir, clockFile string
	settings           []string

	mu sync.Mutex
	// release is that of the next start.
	release release
	// stops is the number of steps that keep the process stopped. current is nil unless that number is zero.
	stops   int
	current *harness.Process
	// all contains every execution, including the current one.
	all []*harness.Process
}

// newProcess returns a process that is stopped until resume is called.
func newProcess(t *testing.T, s *system, name string) *process {
	opsAddr := harness.FreeAddr(t)
	postgres, postgresURL := s.database.newLink(t)
	dir := t.TempDir()
	p := &process{
		t: t, system: s, name: name, release: firstRelease, stops: 1,
		api: "http://" + harness.FreeAddr(t), ops: "http://" + opsAddr,
		kafka: newKafkaLink(t), postgres: postgres,
		dataDir: filepath.Join(dir, "data"), clockFile: filepath.Join(dir, "clock"),
	}
	p.settings = []string{
		"CQRSFLOW_OPS_ADDR=" + opsAddr,
		"CQRSFLOW_DATA=" + p.dataDir,
		"CQRSFLOW_POSTGRES_URL=" + postgresURL,
		bank.KafkaProxyEnv + "=" + p.kafka.addr(),
		bank.ClockEnv + "=" + p.clockFile,
	}
	return p
}

// stop sends a signal, and keeps the process stopped until resume is called.
func (p *process) stop(signal syscall.Signal) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stops++
	stopping := p.current
	p.current = nil
	if stopping == nil || !stopping.Running() {
		return
	}

	_ = syscall.Kill(stopping.PID(), signal) // the process may just have ended
	select {
	case <-stopping.Ended():
	case <-time.After(gracePeriod):
		_ = stopping.Kill9()
	}
}

// resume starts the process with the current deployment, unless another step keeps it stopped.
func (p *process) resume() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stops--
	if p.stops == 0 {
		p.start()
	}
}

// start needs p.mu.
func (p *process) start() {
	if p.t.Context().Err() != nil {
		return
	}

	name := fmt.Sprintf("%s.%d", p.name, len(p.all)+1)
	d := p.system.deployed()
	d.release = p.release
	settings := append(p.system.settings(d), p.settings...)
	p.current = harness.StartProgram(p.t, p.system.executable(d), name, settings,
		"run", strings.TrimPrefix(p.api, "http://"))
	p.all = append(p.all, p.current)
}

func (p *process) currentRelease() release {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.release
}

func (p *process) setRelease(to release) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.release = to
}

// crash kills the process, and starts it again at once.
func (p *process) crash() {
	p.stop(syscall.SIGKILL)
	p.resume()
}

// restart stops the process gracefully, and starts it again.
func (p *process) restart() {
	p.stop(syscall.SIGTERM)
	p.resume()
	p.awaitStart()
}

// awaitStart waits only briefly, because a fault may block the start.
func (p *process) awaitStart() {
	_ = poll.Try(gracePeriod, func() error {
		if current := p.running(); current != nil && !hasStarted(current) {
			return fmt.Errorf("%s is starting", current.Name)
		}

		return nil
	})
}

// running returns the current execution, or nil.
func (p *process) running() *harness.Process {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.current
}

// runningUnlessBusy is like running, but returns nil instead of waiting while the process is being stopped.
func (p *process) runningUnlessBusy() *harness.Process {
	if !p.mu.TryLock() {
		return nil
	}
	defer p.mu.Unlock()
	return p.current
}

// restartIfEnded does what a supervisor does. It returns the execution that has ended by itself, or nil.
func (p *process) restartIfEnded() *harness.Process {
	p.mu.Lock()
	defer p.mu.Unlock()
	ended := p.current
	if ended == nil || ended.Running() {
		return nil
	}

	p.start()
	return ended
}

// logs returns the log of each execution, by its name.
func (p *process) logs() map[string]string {
	p.mu.Lock()
	defer p.mu.Unlock()
	logs := map[string]string{}
	for _, execution := range p.all {
		logs[execution.Name] = execution.Stderr.String()
	}

	return logs
}

func hasStarted(execution *harness.Process) bool {
	return strings.Contains(execution.Stderr.String(), "msg=started")
}
