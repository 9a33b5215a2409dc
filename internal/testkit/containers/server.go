package containers

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/moby/moby/api/pkg/stdcopy"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"
	"github.com/testcontainers/testcontainers-go"

	"github.com/cqrsflow/cqrsflow/internal/testkit/dockerserver"
)

// Option configures a server. A server with options is not shared.
type Option func(*spec)

// Env sets an environment variable of the container, and overrides this package's value.
func Env(key, value string) Option { return func(s *spec) { s.Env[key] = value } }

// spec describes a kind of server.
type spec struct {
	dockerserver.Spec
	files []file
	// prepare, if not nil, runs once, when the server is ready.
	prepare func(ctx context.Context, hostPort string) error
	// peers are the other servers of the cluster. alias is the host name by which they reach this server.
	peers []*spec
	alias string
}

// Server is a running container. Its methods make the server fail, so a test must not call them on a shared server. The
// methods can be called from any goroutine, but not concurrently for the same server.
type Server struct {
	spec     *spec
	hostPort string // the address at which tests reach the server
	id       string // the ID of the container
	docker   *testcontainers.DockerClient
	started  *dockerserver.Server // nil for a Program
	peers    []*Server            // the other servers of the cluster
}

// Pause freezes all processes of the server. Connections stay open, but the server does not respond.
func (s *Server) Pause(ctx context.Context) error {
	const maxAttempts = 10 // the kernel cannot always freeze a process while it starts a child process
	for attempt := 1; ; attempt++ {
		_, err := s.docker.ContainerPause(ctx, s.id, client.ContainerPauseOptions{})
		if err == nil || attempt == maxAttempts || !strings.Contains(err.Error(), "unable to freeze") {
			return s.wrapError("pause", err)
		}
	}
}

// Unpause ends a Pause. It does not wait until the server is ready.
func (s *Server) Unpause(ctx context.Context) error {
	_, err := s.docker.ContainerUnpause(ctx, s.id, client.ContainerUnpauseOptions{})
	return s.wrapError("unpause", err)
}

// Kill ends the server like kill -9. Restart starts it again with its files.
func (s *Server) Kill(ctx context.Context) error {
	_, err := s.docker.ContainerKill(ctx, s.id, client.ContainerKillOptions{Signal: "KILL"})
	if err != nil {
		return s.wrapError("kill", err)
	}

	wait := s.docker.ContainerWait(ctx, s.id, client.ContainerWaitOptions{Condition: container.WaitConditionNotRunning})
	select {
	case <-wait.Result:
		return nil
	case err := <-wait.Error:
		return s.wrapError("kill", err)
	}
}

// Stop stops the server cleanly if it runs.
func (s *Server) Stop(ctx context.Context) error {
	timeout := 30 // seconds until Docker kills the server
	_, err := s.docker.ContainerStop(ctx, s.id, client.ContainerStopOptions{Timeout: &timeout})
	return s.wrapError("stop", err)
}

// Restart stops the server, starts it with the same files and address, and returns when it is ready.
func (s *Server) Restart(ctx context.Context) error {
	if err := s.Stop(ctx); err != nil {
		return err
	}

	if _, err := s.docker.ContainerStart(ctx, s.id, client.ContainerStartOptions{}); err != nil {
		return s.wrapError("start", err)
	}

	return s.started.AwaitReady(ctx)
}

// Logs returns the last lines of the server's output.
func (s *Server) Logs(ctx context.Context) string { return s.readLogs(ctx, "50") }

// Output returns the server's whole output.
func (s *Server) Output(ctx context.Context) string { return s.readLogs(ctx, "all") }

// readLogs returns the end of the output. lines is a number, or "all".
func (s *Server) readLogs(ctx context.Context, lines string) string {
	out, err := s.docker.ContainerLogs(ctx, s.id, client.ContainerLogsOptions{
		ShowStdout: true,
		ShowStderr: true,
		Tail:       lines,
	})
	if err != nil {
		return fmt.Sprintf("no log: %v", err)
	}
	defer out.Close()
	var text strings.Builder
	if _, err := stdcopy.StdCopy(&text, &text, out); err != nil {
		return fmt.Sprintf("no log: %v", err)
	}

	return text.String()
}

func (s *Server) wrapError(action string, err error) error {
	if err == nil {
		return nil
	}

	return fmt.Errorf("%s %s: %w", action, s.spec.Name, err)
}

// run starts a server and its peers for the named test. If it fails, it leaves no container.
func run(ctx context.Context, serverSpec *spec, testName string) (*Server, error) {
	all := append([]*spec{serverSpec}, serverSpec.peers...)
	servers := make([]*Server, len(all))
	errs := make([]error, len(all))
	var starting sync.WaitGroup // start all servers at once, because none becomes ready alone
	for i := range all {
		starting.Go(func() { servers[i], errs[i] = runOne(ctx, all[i], testName) })
	}

	starting.Wait()
	err := errors.Join(errs...)
	if err == nil && serverSpec.prepare != nil {
		err = serverSpec.prepare(ctx, servers[0].hostPort)
	}
	if err != nil {
		return nil, errors.Join(err, (&Server{peers: servers}).remove())
	}

	servers[0].peers = servers[1:]
	return servers[0], nil
}

// runOne starts one container, and waits until its server is ready.
func runOne(ctx context.Context, sp *spec, testName string) (*Server, error) {
	dockerClient, err := connect()
	if err != nil {
		return nil, err
	}

	customize := testcontainers.CustomizeRequestOption(func(r *testcontainers.GenericContainerRequest) error {
		for _, f := range sp.files {
			content := bytes.NewReader(f.content)
			r.Files = append(r.Files, testcontainers.ContainerFile{
				Reader: content, ContainerFilePath: f.path,
				FileMode: 0o644,
			})
		}

		if sp.alias == "" {
			return nil
		}

		r.Networks = []string{clusterNetwork}
		r.NetworkAliases = map[string][]string{clusterNetwork: {sp.alias}}
		return ensureNetwork(ctx, dockerClient)
	})
	started, err := dockerserver.Run(ctx, sp.Spec, customize, testcontainers.WithLabels(labels(testName)))
	if err != nil {
		return nil, err
	}

	return &Server{spec: sp, hostPort: started.HostPort, id: started.ID(), docker: dockerClient, started: started}, nil
}

// clusterNetwork is the Docker network of all servers that have peers. It is never removed, so that no test has to
// clean it up after a crash.
const clusterNetwork = "cqrsflow-tests"

// networkMu keeps two servers from creating clusterNetwork at the same time.
var networkMu sync.Mutex

// ensureNetwork creates clusterNetwork, unless it exists.
func ensureNetwork(ctx context.Context, dockerClient *testcontainers.DockerClient) error {
	networkMu.Lock()
	defer networkMu.Unlock()
	if _, err := dockerClient.NetworkInspect(ctx, clusterNetwork, client.NetworkInspectOptions{}); err == nil {
		return nil
	}

	_, err := dockerClient.NetworkCreate(ctx, clusterNetwork, client.NetworkCreateOptions{})
	return err
}

// remove kills the container and those of its peers, and deletes them and their files.
func (s *Server) remove() (err error) {
	if s == nil {
		return nil
	}

	for _, p := range s.peers {
		err = errors.Join(err, p.remove())
	}

	if s.id == "" {
		return err
	}

	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	_, removeErr := s.docker.ContainerRemove(ctx, s.id, client.ContainerRemoveOptions{Force: true, RemoveVolumes: true})
	return errors.Join(err, s.wrapError("remove", removeErr))
}

// obtain returns the shared server of this kind, or starts one for this test.
func obtain(t testing.TB, serverSpec *spec, opts []Option) *Server {
	t.Helper()
	Require(t)
	if len(opts) == 0 {
		if server := shared.get(t, serverSpec); server != nil {
			return server
		}
	}

	for _, opt := range opts {
		opt(serverSpec)
	}

	server, err := run(t.Context(), serverSpec, t.Name())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the end of the log of %s:\n%s", serverSpec.Name, server.Logs(context.Background()))
		}

		if err := server.remove(); err != nil {
			t.Error(err)
		}
	})
	return server
}
