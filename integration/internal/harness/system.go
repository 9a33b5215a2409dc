package harness

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/internal/testkit/containers"
)

// Servers are the real servers that a System runs on. Without PostgreSQL and Elasticsearch, the System only processes
// commands.
type Servers struct {
	Brokers       string
	Postgres      string
	Elasticsearch string
	// Pooled makes the roles use PostgreSQL through PgBouncer, as a user who may only create schemas.
	Pooled bool
}

// System is cqrsflow on real servers, with its own topics, database and indexes. Its roles run as separate processes.
type System struct {
	Target
	Servers Servers

	settings  []string // the environment of the roles; Target.Settings is that of client commands
	http      string   // the address of the HTTP API
	dir       string   // the parent of the data directories
	processes int      // the number of processes so far, which names their data directories
}

// Partitions is the number of partitions of each topic of a System, unless its settings override it.
const Partitions = 4

// NewSystem creates the database and the topics. The settings apply to every role that Serve starts later.
func NewSystem(t testing.TB, servers Servers, settings ...string) *System {
	t.Helper()
	s := NewSystemWithoutTopics(t, fmt.Sprintf(containers.PermittedPrefix+"%08x", rand.Uint32()), servers, settings...)
	s.Must(t, "topology", "apply")
	return s
}

// NewSystemWithoutTopics is like NewSystem, but uses name as the prefix and does not create the topics.
func NewSystemWithoutTopics(t testing.TB, name string, servers Servers, settings ...string) *System {
	t.Helper()
	system := &System{Servers: servers, http: FreeAddr(t), dir: t.TempDir()}
	system.Target = Target{API: "http://" + system.http, Brokers: servers.Brokers, Prefix: name}
	system.settings = []string{
		"CQRSFLOW_PREFIX=" + name, "CQRSFLOW_KAFKA_BROKERS=" + servers.Brokers,
		"CQRSFLOW_TOKEN=" + Token, "CQRSFLOW_POLICY_MODE=off",
	}
	if servers.Postgres != "" {
		system.Postgres = Database(t, servers.Postgres, name)
		url := system.Postgres
		if servers.Pooled {
			url = PgBouncer(t, CreateRestrictedUser(t, url, "CREATE"))
		}

		system.settings = append(system.settings, "CQRSFLOW_POSTGRES_URL="+url)
	}

	if servers.Elasticsearch != "" {
		system.settings = append(system.settings, "CQRSFLOW_ELASTICSEARCH_URL="+servers.Elasticsearch)
	}

	system.settings = append(system.settings, settings...)
	system.Settings = append([]string{
		"CQRSFLOW_SERVER=" + system.API,
		fmt.Sprint("CQRSFLOW_REPLICATION=", len(system.Seeds())),
		fmt.Sprintf("CQRSFLOW_PARTITIONS=%d", Partitions),
	}, system.settings...)
	return system
}

// Database creates an empty database on the server at the base URL and returns the URL of the new database. The
// database is dropped when the test ends.
func Database(t testing.TB, base, name string) string {
	t.Helper()
	Exec(t, base, "CREATE DATABASE "+name+" STRATEGY FILE_COPY")
	t.Cleanup(func() { Exec(t, base, "DROP DATABASE "+name+" WITH (FORCE)") })
	u, err := url.Parse(base)
	if err != nil {
		t.Fatal(err)
	}

	u.Path = "/" + name
	return u.String()
}

// Exec runs SQL statements in the database at url. An error fails the test but does not stop it.
func Exec(t testing.TB, url, sql string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	c, err := pgx.Connect(ctx, url)
	if err != nil {
		t.Errorf("%s: %v", sql, err)
		return
	}
	defer func() { _ = c.Close(ctx) }()

	if _, err := c.Exec(ctx, sql); err != nil {
		t.Errorf("%s: %v", sql, err)
	}
}

// Role is a process that serves one or more roles. It keeps its addresses and its data across restarts.
type Role struct {
	*Process
	// Ops is the base URL of the operations port. API is the base URL of the public port, or empty if the process has
	// no public port.
	Ops string
	API string
	// Dir is its data directory.
	Dir string
	// Binary, if set, replaces the default binary at the next start.
	Binary string

	name     string
	settings []string
	args     []string
}

// Serve starts a process with the comma-separated roles. It does not wait until the process is ready; call AwaitReady
// for that.
func (s *System) Serve(t testing.TB, roles string, flags ...string) *Role {
	t.Helper()
	r := s.role(t, roles, flags)
	r.Start(t)
	return r
}

// ServeAnother is like Serve, but gives the HTTP API a new address, so that several processes can have the role api.
// Requests then go to this process.
func (s *System) ServeAnother(t testing.TB, roles string) *Role {
	t.Helper()
	s.http = FreeAddr(t)
	s.API = "http://" + s.http
	s.Settings = append(s.Settings, "CQRSFLOW_SERVER="+s.API)
	return s.Serve(t, roles)
}

// Configure adds or replaces settings, for the client commands and for the processes that Serve starts later.
func (s *System) Configure(settings ...string) {
	s.settings = append(s.settings, settings...)
	s.Settings = append(s.Settings, settings...)
}

// role chooses the addresses and the data directory of a process, but starts nothing.
func (s *System) role(t testing.TB, roles string, flags []string) *Role {
	t.Helper()
	ops := FreeAddr(t)
	s.processes++
	process := &Role{
		Ops:      "http://" + ops,
		name:     roles,
		settings: s.settings,
		Dir:      fmt.Sprintf("%s/%d", s.dir, s.processes),
	}
	process.args = append([]string{"serve", "--roles", roles, "--ops", ops, "--data", process.Dir}, flags...)
	httpAddr := ""
	if strings.Contains(roles, "api") {
		httpAddr = s.http
		s.Ops = process.Ops
		s.Settings = append(s.Settings, "CQRSFLOW_OPS_URL="+process.Ops)
	} else if strings.Contains(roles, "identity") {
		httpAddr = FreeAddr(t)
	}

	if httpAddr != "" {
		process.API = "http://" + httpAddr
		process.args = append(process.args, "--http", httpAddr)
	}

	return process
}

// Start starts the process, or restarts it after it has ended.
func (r *Role) Start(t testing.TB) {
	t.Helper()
	r.Process = StartProgram(t, cmp.Or(r.Binary, Binary(t)), r.name, r.settings, r.args...)
}

// AwaitReady waits until the process is ready.
func (r *Role) AwaitReady(t testing.TB) {
	t.Helper()
	AwaitReady(t, r.Process, r.Ops)
}
