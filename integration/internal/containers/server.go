package containers

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"
	"github.com/testcontainers/testcontainers-go"

	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/testkit/ports"
)

// readyTimeout is how long a server may take until it is ready. It is long enough for a busy machine.
const readyTimeout = 3 * time.Minute

// Option configures a server. A server with options is not shared.
type Option func(*spec)

// Env sets an environment variable of the container, and overrides this package's value.
func Env(key, value string) Option { return func(s *spec) { s.env[key] = value } }

// spec describes a kind of server.
type spec struct {
	name     string // for messages
	image    string
	imageEnv string // the environment variable that overrides image
	port     int    // the server's port inside the container
	env      map[string]string
	cmd      []string
	files    []file
	// advertise adds the variables that depend on the server's address on the host.
	advertise func(env map[string]string, hostPort string)
	// ready returns nil if the server responds.
	ready func(ctx context.Context, hostPort string) error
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
	peers    []*Server // the other servers of the cluster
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

	return s.awaitReady(ctx)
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
	raw, err := io.ReadAll(out)
	if err != nil {
		return fmt.Sprintf("no log: %v", err)
	}

	return demultiplex(raw)
}

// demultiplex removes the 8-byte headers of Docker's stream, which contain a type and a big-endian length.
func demultiplex(raw []byte) string {
	const lengthOffset, headerBytes = 4, 8
	var b strings.Builder
	for len(raw) >= headerBytes {
		n := int(binary.BigEndian.Uint32(raw[lengthOffset:headerBytes]))
		raw = raw[headerBytes:]
		n = min(n, len(raw))
		b.Write(raw[:n])
		raw = raw[n:]
	}

	return b.String()
}

func (s *Server) wrapError(action string, err error) error {
	if err == nil {
		return nil
	}

	return fmt.Errorf("%s %s: %w", action, s.spec.name, err)
}

// awaitReady waits until the server is ready.
func (s *Server) awaitReady(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	for {
		checkCtx, done := context.WithTimeout(ctx, 5*time.Second)
		err := s.spec.ready(checkCtx, s.hostPort)
		done()
		if err == nil {
			return nil
		}

		state, inspectErr := s.docker.ContainerInspect(ctx, s.id, client.ContainerInspectOptions{})
		if inspectErr == nil && !state.Container.State.Running {
			return fmt.Errorf("%s ended with exit code %d:\n%s",
				s.spec.name, state.Container.State.ExitCode, s.Logs(ctx))
		}

		if backoff.Sleep(ctx, 100*time.Millisecond) != nil {
			return fmt.Errorf("%s does not respond at %s: %w (last: %w)\n%s",
				s.spec.name, s.hostPort, ctx.Err(), err, s.Logs(context.WithoutCancel(ctx)))
		}
	}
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

	const maxAttempts = 3 // another process may take the port first
	for attempt := 1; ; attempt++ {
		server, err := create(ctx, dockerClient, sp, testName)
		if err == nil {
			if err := server.awaitReady(ctx); err != nil {
				return nil, errors.Join(err, server.remove())
			}

			return server, nil
		}

		portTaken := strings.Contains(err.Error(), "port is already allocated") ||
			strings.Contains(err.Error(), "address already in use")
		if attempt == maxAttempts || !portTaken {
			return nil, fmt.Errorf("run %s from image %s (%s sets another): %w",
				sp.name, sp.imageName(), sp.imageEnv, err)
		}
	}
}

// create starts a container on a free port of the host. It does not wait until the server is ready.
func create(
	ctx context.Context,
	dockerClient *testcontainers.DockerClient,
	serverSpec *spec,
	testName string,
) (*Server, error) {
	port, err := ports.Reserve()
	if err != nil {
		return nil, err
	}

	server := &Server{
		spec:     serverSpec,
		docker:   dockerClient,
		hostPort: net.JoinHostPort(dockerHost(), strconv.Itoa(port)),
	}
	env := map[string]string{}
	if serverSpec.advertise != nil {
		serverSpec.advertise(env, server.hostPort)
	}

	for k, v := range serverSpec.env {
		env[k] = v
	}

	files := make([]testcontainers.ContainerFile, len(serverSpec.files))
	for i, f := range serverSpec.files {
		files[i] = testcontainers.ContainerFile{
			Reader:            bytes.NewReader(f.content),
			ContainerFilePath: f.path,
			FileMode:          0o644,
		}
	}

	containerPort := fmt.Sprintf("%d/tcp", serverSpec.port)
	joinNetwork := testcontainers.CustomizeRequestOption(func(r *testcontainers.GenericContainerRequest) error {
		if serverSpec.alias == "" {
			return nil
		}

		r.Networks = []string{clusterNetwork}
		r.NetworkAliases = map[string][]string{clusterNetwork: {serverSpec.alias}}
		return ensureNetwork(ctx, dockerClient)
	})
	created, err := testcontainers.Run(ctx, serverSpec.imageName(), joinNetwork,
		testcontainers.WithEnv(env),
		testcontainers.WithLabels(labels(testName)),
		testcontainers.WithCmd(serverSpec.cmd...),
		testcontainers.WithFiles(files...),
		testcontainers.WithExposedPorts(containerPort),
		testcontainers.WithHostConfigModifier(func(hc *container.HostConfig) {
			binding := network.PortBinding{HostPort: strconv.Itoa(port)}
			if ip, err := netip.ParseAddr(dockerHost()); err == nil && ip.IsLoopback() {
				binding.HostIP = ip // not reachable from other machines
			}

			hc.PortBindings = network.PortMap{network.MustParsePort(containerPort): {binding}}
		}),
	)
	if created != nil {
		server.id = created.GetContainerID()
	}
	if err != nil {
		return nil, errors.Join(err, server.remove())
	}

	return server, nil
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

// imageName returns the image from the environment variable, or else the default image.
func (sp *spec) imageName() string {
	if image := os.Getenv(sp.imageEnv); image != "" {
		return image
	}

	return sp.image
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
			t.Logf("the end of the log of %s:\n%s", serverSpec.name, server.Logs(context.Background()))
		}

		if err := server.remove(); err != nil {
			t.Error(err)
		}
	})
	return server
}

// dockerHost returns the host on which Docker publishes the containers' ports.
func dockerHost() string {
	if host := os.Getenv("TESTCONTAINERS_HOST_OVERRIDE"); host != "" {
		return host
	}

	if rest, ok := strings.CutPrefix(os.Getenv("DOCKER_HOST"), "tcp://"); ok {
		if host, _, err := net.SplitHostPort(rest); err == nil {
			return host
		}
	}

	return "127.0.0.1"
}
