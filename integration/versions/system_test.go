//go:build integration || full

// Package versions_test deploys releases that have, or have not, forgotten to raise a version number.
package versions_test

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/devserver/kafkaserver"
	"github.com/cqrsflow/cqrsflow/internal/process"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

func TestMain(m *testing.M) { pgtest.Main(m) }

// system is a Kafka and a database on which releases are deployed. The tests cannot run in parallel, because each
// release replaces process.Executable.
type system struct {
	t         *testing.T
	config    cqrsflow.Config
	keys      string
	db        *pgxpool.Pool
	hasTopics bool
	// dataDir, if set, keeps the local stores from one process to the next.
	dataDir string
	// logFile has the log of the latest App.
	logFile string
}

func newSystem(t *testing.T) *system {
	t.Helper()
	db, err := pgxpool.New(t.Context(), pgtest.URL(t))
	require.NoError(t, err)
	t.Cleanup(db.Close)

	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	quiet := slog.New(slog.DiscardHandler)
	kafka, err := kafkaserver.Start(t.Context(),
		kafkaserver.Config{Listener: listener, DataDir: t.TempDir(), Logger: quiet})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, kafka.Close()) })

	return &system{t: t, db: db, keys: secret.GenerateText("k"), config: cqrsflow.Config{
		Kafka:         []kgo.Opt{kgo.SeedBrokers(kafka.Addr())},
		Postgres:      db.Config(),
		PrincipalKeys: secret.GenerateText("p"),
		OpsAddr:       "127.0.0.1:0",
		OpsToken:      rand.Text(),
		Partitions:    1,
		Replication:   1,
	}}
}

// newApp returns a process of a release. A release without a name is a new executable each time.
func (s *system) newApp(r release, roles ...string) *cqrsflow.App {
	s.t.Helper()
	executable := r.executable
	if executable == "" {
		executable = rand.Text()
	}

	process.Executable = func() (string, error) { return executable, nil }

	s.logFile = filepath.Join(s.t.TempDir(), "log")
	log, err := os.Create(s.logFile)
	require.NoError(s.t, err)
	s.t.Cleanup(func() { _ = log.Close() })

	config := s.config
	config.Logger = slog.New(slog.NewTextHandler(log, nil))
	config.DataDir = cmp.Or(s.dataDir, s.t.TempDir())
	config.ProcessRoles = roles
	app, err := cqrsflow.New(config, r.parts(s.keys)...)
	require.NoError(s.t, err)
	return app.Privileged()
}

func (s *system) log() string {
	text, err := os.ReadFile(s.logFile)
	require.NoError(s.t, err)
	return string(text)
}

func (s *system) migrate(r release) error {
	s.hasTopics = true
	return s.newApp(r).Migrate(s.t.Context())
}

// migrateWith is migrate with some settings, such as "ACCEPT_PARTIAL=true".
func (s *system) migrateWith(r release, settings ...string) error {
	for _, setting := range settings {
		name, value, _ := strings.Cut(setting, "=")
		s.t.Setenv("CQRSFLOW_MIGRATE_"+name, value)
		defer func() { require.NoError(s.t, os.Unsetenv("CQRSFLOW_MIGRATE_"+name)) }()
	}

	return s.migrate(r)
}

// running is a process that has started.
type running struct {
	*system
	app     *cqrsflow.App
	release release
	// stop can be called more than once.
	stop func()
}

// start returns the error with which a process ends before it is ready.
func (s *system) start(r release, roles ...string) (*running, error) {
	return s.run(s.newApp(r, roles...), r)
}

func (s *system) run(app *cqrsflow.App, r release) (*running, error) {
	ctx, cancel := context.WithCancel(context.Background())
	var runErr error
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		runErr = app.Run(ctx)
	}()

	stop := func() {
		cancel()
		<-ended
	}
	s.t.Cleanup(stop)
	if app.Ready(ctx) != nil {
		<-ended
		return nil, runErr
	}

	return &running{system: s, app: app, release: r, stop: stop}, nil
}

func (s *system) mustStart(r release, roles ...string) *running {
	s.t.Helper()
	if !s.hasTopics {
		require.NoError(s.t, s.migrate(r))
	}

	started, err := s.start(r, roles...)
	require.NoError(s.t, err)
	return started
}

// serve runs a release until it has handled the usual commands.
func (s *system) serve(r release) {
	s.t.Helper()
	first := s.mustStart(r)
	first.sendUsualCommands()
	first.stop()
}

func (r *running) send(stream event.StreamID, command proto.Message) {
	r.t.Helper()
	client, err := cqrsflow.Client(r.app, r.release.aggregate())
	require.NoError(r.t, err)
	_, err = client.Do(r.t.Context(), stream, command)
	require.NoError(r.t, err)
}

// awaitReadModels waits until all read models have passed the history's events, which must be that many.
func (r *running) awaitReadModels(events int) {
	r.t.Helper()
	r.await(fmt.Sprintf(`SELECT count(*) = %d AND max(event_offset) < ALL (
		SELECT coalesce(next_offset, 0) FROM cqrsflow_meta.consumers c
		LEFT JOIN cqrsflow_meta.checkpoints p ON p.consumer = c.consumer AND source = 'events'
			AND p.version = c.active_version
		WHERE c.consumer IN ('bookings', 'revenue', 'of_events', 'of_states'))
		FROM cqrsflow_views.all_history_events_with_deleted`, events))
}

// await waits until a query returns true.
func (s *system) await(query string) {
	s.t.Helper()
	poll.Until(s.t, query, func() (isTrue bool) {
		return s.db.QueryRow(s.t.Context(), query).Scan(&isTrue) == nil && isTrue
	})
}

func (s *system) exec(statement string) { pgtest.Exec(s.t, s.db, statement) }
