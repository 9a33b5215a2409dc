// Package dockerserver starts Kafka, PostgreSQL and Elasticsearch in containers, for the tests of applications and for
// those of cqrsflow.
//
// A host port is chosen before its container is created, and stays fixed, because Kafka must advertise its port, and a
// server must have the same address after a restart.
package dockerserver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"
	"github.com/testcontainers/testcontainers-go"

	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/testkit/ports"
)

// readyTimeout is how long a server may take until it is ready. It is long enough for a busy machine.
const readyTimeout = 3 * time.Minute

// Spec describes a kind of server.
type Spec struct {
	// Name is for messages.
	Name string
	// ImageEnv is the environment variable that overrides Image.
	Image, ImageEnv string
	// Port is the server's port inside the container.
	Port int
	Env  map[string]string
	Cmd  []string
	// Advertise, if set, adds the variables that depend on the server's address on the host.
	Advertise func(env map[string]string, hostPort string)
	// Ready returns nil if the server responds in its own protocol. Its log cannot show that, because after a restart
	// the log still contains the lines of the first start.
	Ready func(ctx context.Context, hostPort string) error
}

// ImageName returns the image from the environment variable, or else the default image.
func (s Spec) ImageName() string { return cmp.Or(os.Getenv(s.ImageEnv), s.Image) }

// ShortLived returns the spec without the JVM's optimizing compiler. A server that lives for a minute spends more CPU
// time in that compiler than it saves.
func (s Spec) ShortLived() Spec {
	s.Env = maps.Clone(s.Env)
	for _, name := range []string{"KAFKA_HEAP_OPTS", "ES_JAVA_OPTS"} {
		if s.Env[name] != "" {
			s.Env[name] += " -XX:TieredStopAtLevel=1"
		}
	}

	return s
}

// Server is a running container.
type Server struct {
	// HostPort is the address at which tests reach the server.
	HostPort string

	spec    Spec
	running *testcontainers.DockerContainer
}

// Run starts a server, and waits until it is ready. If it fails, it leaves no container.
func Run(ctx context.Context, spec Spec, options ...testcontainers.ContainerCustomizer) (*Server, error) {
	host, err := Host(ctx)
	if err != nil {
		return nil, err
	}

	const maxAttempts = 3 // another process may take the port first
	for attempt := 1; ; attempt++ {
		server := &Server{spec: spec}
		err := server.start(ctx, host, options)
		if err == nil {
			return server, nil
		}

		isPortTaken := strings.Contains(err.Error(), "port is already allocated") ||
			strings.Contains(err.Error(), "address already in use")
		removeErr := server.Remove(context.WithoutCancel(ctx))
		if attempt == maxAttempts || !isPortTaken || removeErr != nil {
			return nil, errors.Join(err, removeErr)
		}
	}
}

// Host returns the host on which Docker publishes ports. It fails if Docker is unavailable.
func Host(ctx context.Context) (host string, err error) {
	defer func() {
		if value := recover(); value != nil { // testcontainers panics if it finds no address of Docker
			err = fmt.Errorf("%v", value)
		}
		if err != nil {
			err = fmt.Errorf("cannot reach Docker: %w", err)
		}
	}()

	provider, err := testcontainers.NewDockerProvider()
	if err != nil {
		return "", err
	}
	defer func() { _ = provider.Close() }()

	if host, err = provider.DaemonHost(ctx); host == "localhost" {
		host = "127.0.0.1"
	}

	return host, err
}

func (s *Server) start(ctx context.Context, host string, options []testcontainers.ContainerCustomizer) error {
	port, err := ports.Reserve()
	if err != nil {
		return err
	}

	s.HostPort = net.JoinHostPort(host, strconv.Itoa(port))
	env := map[string]string{}
	if s.spec.Advertise != nil {
		s.spec.Advertise(env, s.HostPort)
	}

	maps.Copy(env, s.spec.Env)
	binding := network.PortBinding{HostPort: strconv.Itoa(port)}
	if ip, err := netip.ParseAddr(host); err == nil && ip.IsLoopback() {
		binding.HostIP = ip // not reachable from other machines
	}

	containerPort := fmt.Sprintf("%d/tcp", s.spec.Port)
	s.running, err = testcontainers.Run(ctx, s.spec.ImageName(), append(slices.Clip(options),
		testcontainers.WithEnv(env),
		testcontainers.WithCmd(s.spec.Cmd...),
		testcontainers.WithExposedPorts(containerPort),
		testcontainers.WithHostConfigModifier(func(hc *container.HostConfig) {
			hc.PortBindings = network.PortMap{network.MustParsePort(containerPort): {binding}}
		}),
	)...)
	if err != nil {
		return fmt.Errorf("run %s from image %s (%s sets another): %w",
			s.spec.Name, s.spec.ImageName(), s.spec.ImageEnv, err)
	}

	return s.AwaitReady(ctx)
}

// ID returns the ID of the container.
func (s *Server) ID() string { return s.running.GetContainerID() }

// AwaitReady waits until the server responds. The error contains the end of its log.
func (s *Server) AwaitReady(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	for {
		checkCtx, done := context.WithTimeout(ctx, 5*time.Second)
		err := s.spec.Ready(checkCtx, s.HostPort)
		done()
		if err == nil {
			return nil
		}

		if state, err := s.running.State(ctx); err == nil && !state.Running {
			return fmt.Errorf("%s ended with exit code %d:\n%s", s.spec.Name, state.ExitCode, s.endOfLog(ctx))
		}

		if backoff.Sleep(ctx, 100*time.Millisecond) != nil {
			return fmt.Errorf("%s does not respond at %s: %w (last: %w)\n%s",
				s.spec.Name, s.HostPort, ctx.Err(), err, s.endOfLog(context.WithoutCancel(ctx)))
		}
	}
}

func (s *Server) endOfLog(ctx context.Context) string {
	const maxBytes = 8 << 10
	output, err := s.running.Logs(ctx)
	if err != nil {
		return fmt.Sprintf("no log: %v", err)
	}
	defer output.Close()

	text, _ := io.ReadAll(output) // a part of the log is better than none
	return string(text[max(0, len(text)-maxBytes):])
}

// Remove kills the container, and deletes it with its files. The receiver may be nil.
func (s *Server) Remove(ctx context.Context) error {
	if s == nil || s.running == nil {
		return nil
	}

	if err := s.running.Terminate(ctx, testcontainers.StopTimeout(0)); err != nil {
		return fmt.Errorf("remove %s: %w", s.spec.Name, err)
	}

	return nil
}
