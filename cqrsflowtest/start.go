package cqrsflowtest

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net/http/httptest"
	"os"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/extras/embedded"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/process"
	"github.com/cqrsflow/cqrsflow/topology"
)

const freePort = "127.0.0.1:0"

// start starts the system. startServers is nil for the embedded servers.
func start(
	startServers func(context.Context) (Servers, error), c cqrsflow.Config, parts []cqrsflow.Part,
) (*System, error) {
	s := &System{clock: &clock{}}
	if startServers != nil {
		servers, err := startServers(context.Background()) // pulling an image can take long
		if err != nil {
			return nil, fmt.Errorf("start the servers: %w", err)
		}

		s.servers = &servers
		s.ElasticsearchURL = servers.ElasticsearchURL
		c.Prefix = "test" + strings.ToLower(rand.Text()[:8])
	}

	s.Prefix = cmp.Or(c.Prefix, topology.DefaultPrefix)
	application, err := s.newApp(c, parts)
	if err == nil {
		err = s.run(application)
	}
	if err != nil {
		return nil, errors.Join(err, s.close())
	}

	return s, nil
}

func isFeature(name string) func(cqrsflow.Part) bool {
	return func(p cqrsflow.Part) bool { return program.FeatureOf(p) == name }
}

// newApp creates the application, with the servers of the test instead of the configured ones.
func (s *System) newApp(c cqrsflow.Config, parts []cqrsflow.Part) (_ *cqrsflow.App, err error) {
	if s.dir, err = os.MkdirTemp("", "cqrsflowtest-*"); err != nil {
		return nil, err
	}

	c.Kafka = nil
	c.Postgres = nil
	c.PostgresDirectURL = ""
	c.SchemaRegistry = cqrsflow.SchemaRegistryConfig{}
	c.Replication = 0
	c.DataDir = s.dir
	c.OpsAddr = freePort
	c.Partitions = cmp.Or(c.Partitions, 2)
	c.Logger = cmp.Or(c.Logger, slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelError})))

	parts = slices.DeleteFunc(slices.Clone(parts), isFeature("embedded"))
	if i := slices.IndexFunc(parts, isFeature("elasticsearch")); i >= 0 {
		parts[i] = program.WithoutConfig(parts[i])
	}

	if s.registry, err = replaceRegistry(parts); err != nil {
		return nil, err
	}

	serversPart := embedded.Config{Kafka: freePort}.Part()
	var env map[string]string
	if s.servers != nil {
		serversPart = s.servers.part()
		env = s.servers.environment(parts)
	}

	if err := replaceSettings(env); err != nil {
		return nil, err
	}

	// The part of the System comes first, so that it can clean up after a later feature has failed to start.
	return cqrsflow.New(c, slices.Concat([]cqrsflow.Part{s.part()}, parts, []cqrsflow.Part{serversPart})...)
}

// replaceSettings removes all settings from the environment, so that a test never uses configured servers, and adds
// env.
func replaceSettings(env map[string]string) (err error) {
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "CQRSFLOW_") {
			err = errors.Join(err, os.Unsetenv(name))
		}
	}

	for name, value := range env {
		err = errors.Join(err, os.Setenv(name, value))
	}

	return err
}

// run runs the application in the background, and waits until it is ready.
func (s *System) run(application *cqrsflow.App) (err error) {
	ctx, stop := context.WithCancel(context.Background())
	s.App = application.Privileged()
	s.stop = stop
	s.ended = make(chan error, 1)
	s.server = httptest.NewServer(application)
	s.URL = s.server.URL
	readyCtx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	go func() {
		s.ended <- application.Run(ctx)
		cancel()
	}()
	if err := application.Ready(readyCtx); err != nil {
		return fmt.Errorf("the system did not become ready: %w", err)
	}

	if err := awaitSearchable(readyCtx, s.services); err != nil {
		return fmt.Errorf("an index did not become ready: %w", err)
	}

	settings := s.settings
	s.PostgresURL = settings.Postgres.URL
	s.Broker = settings.Kafka.Brokers[0]
	s.kafka, err = s.settings.Kafka.NewClient(kgo.ProducerLinger(0))
	return err
}

// close ends as much of the system as has started, and removes its data.
func (s *System) close() (err error) {
	if s.kafka != nil {
		s.kafka.Close()
	}

	if s.server != nil {
		s.server.CloseClientConnections() // Close would wait for live queries
		s.server.Close()
		s.stop()
		err = <-s.ended
	}

	s.registry.close()
	if s.servers != nil {
		err = errors.Join(err, s.releaseServers())
	}

	return errors.Join(err, os.RemoveAll(s.dir))
}

// part returns a part that makes the application use the clock of the tests, tells it that its data is temporary, and
// gives the System access to it.
func (s *System) part() cqrsflow.Part {
	return program.FeaturePart(program.Feature{
		Name: "cqrsflowtest",
		Override: func(host *process.Host) error {
			host.Clock.Shift = s.clock.shift
			host.Embedding.IsDisposable = true
			return nil
		},
		Open: func(_ context.Context, _ *program.Program, env *process.Env) (program.Extension, error) {
			s.settings = env.Settings
			capture := func(_ context.Context, services *program.Services) (program.Served, error) {
				s.services = services
				return program.Served{}, nil
			}
			return program.Extension{Serve: capture}, nil
		},
	})
}
