package containers

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"testing"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"github.com/cqrsflow/cqrsflow/internal/testkit/dockerserver"
)

// Program is a local binary that runs in a container, where the kernel kills it if it needs too much memory. It uses
// the host's network.
type Program struct {
	*Server
	pid  int   // the process ID on the host
	peak int64 // the last result of Peak
}

// Limits configure a Program.
type Limits struct {
	// Memory is the maximum in bytes, without swap.
	Memory int64
	// Cores is the maximum CPU time for each second, such as 0.1. Zero means no limit.
	Cores float64
	// Env is the program's whole environment. Dirs are the directories that the program may write to. They have the
	// same paths inside the container.
	Env, Dirs []string
}

// Run starts the program at the path. If it still runs when the test ends, it is killed.
func Run(t testing.TB, name string, limits Limits, path string, args ...string) *Program {
	t.Helper()
	Require(t)
	if runtime.GOOS != "linux" {
		t.Skip("a container runs programs of this machine only on Linux")
	}

	dockerClient, err := connect()
	if err != nil {
		t.Fatal(err)
	}

	binds := []string{path + ":" + path + ":ro"}
	for _, dir := range limits.Dirs {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			t.Fatal(err)
		}

		binds = append(binds, dir+":"+dir)
	}

	ctx := t.Context()
	created, err := dockerClient.ContainerCreate(ctx, client.ContainerCreateOptions{
		Config: &container.Config{
			Image:      postgresSpec().ImageName(), // the tests need this image anyway, and it has the C library
			User:       fmt.Sprintf("%d:%d", os.Getuid(), os.Getgid()),
			Entrypoint: []string{path},
			Cmd:        args,
			Env:        limits.Env,
			Labels:     labels(t.Name()),
		},
		HostConfig: &container.HostConfig{
			NetworkMode: "host",
			Binds:       binds,
			Resources: container.Resources{
				Memory:     limits.Memory,
				MemorySwap: limits.Memory,
				NanoCPUs:   int64(limits.Cores * 1e9),
			},
		},
	})
	if err != nil {
		t.Fatalf("run %s: %v", name, err)
	}

	program := &Program{Server: &Server{
		spec: &spec{Spec: dockerserver.Spec{Name: name}}, docker: dockerClient,
		id: created.ID,
	}}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the end of the log of %s (%v):\n%s", name, program.Ended(context.Background()),
				program.Logs(context.Background()))
		}

		if err := program.remove(); err != nil {
			t.Error(err)
		}
	})
	if _, err := dockerClient.ContainerStart(ctx, program.id, client.ContainerStartOptions{}); err != nil {
		t.Fatalf("run %s: %v", name, err)
	}

	state, err := dockerClient.ContainerInspect(ctx, program.id, client.ContainerInspectOptions{})
	if err != nil {
		t.Fatalf("run %s: %v", name, err)
	}

	program.pid = state.Container.State.Pid
	return program
}

// PID returns the process ID on the host.
func (p *Program) PID() int { return p.pid }

// Exit describes how a program has ended.
type Exit struct {
	Code int
	// OutOfMemory is true if the kernel killed the program because it exceeded its memory limit.
	OutOfMemory bool
}

func (e *Exit) Error() string {
	if e.OutOfMemory {
		return "it was killed because it needed more memory than it may use"
	}

	return fmt.Sprintf("it has ended with exit code %d", e.Code)
}

// Ended returns nil while the program runs, and then an Exit.
func (p *Program) Ended(ctx context.Context) error {
	state, err := p.docker.ContainerInspect(ctx, p.id, client.ContainerInspectOptions{})
	if err != nil {
		return p.wrapError("inspect", err)
	}

	if s := state.Container.State; !s.Running {
		return &Exit{Code: s.ExitCode, OutOfMemory: s.OOMKilled}
	}

	return nil
}

// Terminate sends SIGTERM, as Kubernetes does, and returns nil if the program exits with code 0.
func (p *Program) Terminate(ctx context.Context) error {
	seconds := 60 // until Docker kills the program
	if _, err := p.docker.ContainerStop(ctx, p.id, client.ContainerStopOptions{Timeout: &seconds}); err != nil {
		return p.wrapError("stop", err)
	}

	err := p.Ended(ctx)
	if exit, ok := errors.AsType[*Exit](err); ok && exit.Code == 0 && !exit.OutOfMemory {
		return nil
	}

	return p.wrapError("stop", err)
}

// highWater matches the peak resident memory in /proc/<pid>/status.
var highWater = regexp.MustCompile(`(?m)^VmHWM:\s+(\d+) kB$`)

// Peak returns the program's peak resident memory so far, in bytes, without the page cache. After the program has
// ended, Peak returns the last value that it read.
func (p *Program) Peak() int64 {
	status, err := os.ReadFile(filepath.Join("/proc", strconv.Itoa(p.pid), "status"))
	if err != nil {
		return p.peak
	}

	if m := highWater.FindSubmatch(status); m != nil {
		kib, _ := strconv.ParseInt(string(m[1]), 10, 64) // the pattern matches only digits
		p.peak = max(p.peak, kib<<10)
	}

	return p.peak
}
