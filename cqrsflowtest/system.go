package cqrsflowtest

import (
	"context"
	"errors"
	"fmt"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/producer"
)

// startTimeout is how long a system may take to become ready on a busy machine.
const startTimeout = 3 * time.Minute

// System is the system that a package's tests share.
type System struct {
	// App has all parts, and is running. It is privileged (cqrsflow.App.Privileged), so a test needs no principal.
	App *cqrsflow.App
	// URL is the base URL of the App's handler. The application's login and policies apply to requests.
	URL string
	// PostgresURL is the URL of the database. Use it for the application's tables, and to inspect read models.
	PostgresURL string
	// Broker is the address of the Kafka broker, as host:port, for tests that need their own Kafka client.
	Broker string
	// ElasticsearchURL is that of [Servers], or empty.
	ElasticsearchURL string
	// Prefix begins the names of the topics, schemas and indexes. It is random with [MainOn].
	Prefix string

	// settings is nil if the start has failed before it could create any data. services is nil if it has failed later.
	settings *config.Settings
	services *program.Services

	clock  *clock
	kafka  *kgo.Client
	server *httptest.Server
	dir    string
	stop   context.CancelFunc
	ended  chan error
	// servers is nil if the servers are embedded.
	servers *Servers
	// registry is nil if the application lacks registry.Part.
	registry *testRegistry
}

// current is the system of this test binary.
var current struct {
	// hasMain is true if Main runs the tests.
	hasMain bool
	// startServers is the argument of MainOn, or nil.
	startServers func(context.Context) (Servers, error)
	config       cqrsflow.Config
	parts        []cqrsflow.Part
	once         sync.Once
	system       *System
	err          error
}

// Main runs the tests of a package and then stops the system that they have started. Call it from TestMain, with the
// Config and the parts that the application passes to [cqrsflow.New]. If the application uses cli.Main, pass its parts
// and the zero Config.
//
// The tests use the Config, including its Authenticate function and its policies, but never the configured servers. The
// fields Kafka, Postgres, PostgresDirectURL, SchemaRegistry, Replication, DataDir and OpsAddr are replaced, and the
// variables CQRSFLOW_… are removed from the environment. Partitions defaults to 2. A [registry.Part] is replaced with
// an empty registry in memory, in which outbound topics register their schemas. Full-text search uses PostgreSQL, and
// custom indexes are off; use [MainOn] to test them.
func Main(m *testing.M, c cqrsflow.Config, parts ...cqrsflow.Part) {
	current.hasMain = true
	current.config = c
	current.parts = parts
	m.Run() // m keeps the exit code
	if current.system == nil {
		return
	}

	if err := current.system.close(); err != nil {
		fmt.Fprintln(os.Stderr, "cqrsflowtest:", err)
	}
}

// Start returns the system. The first call starts it. If it does not become ready, the test fails immediately.
func Start(t testing.TB) *System {
	t.Helper()
	if !current.hasMain {
		t.Fatal(
			"cqrsflowtest: the package needs func TestMain(m *testing.M) { cqrsflowtest.Main(m, config, parts...) }")
	}

	current.once.Do(func() { current.system, current.err = start(current.startServers, current.config, current.parts) })
	if current.err != nil {
		t.Fatal("cqrsflowtest: ", current.err)
	}

	return current.system
}

// Client returns a client that sends commands to an aggregate type.
func Client[S proto.Message](t testing.TB, aggregate *decider.Aggregate[S]) *producer.Client[S] {
	t.Helper()
	c, err := cqrsflow.Client(Start(t).App, aggregate)
	if err != nil {
		t.Fatal(err)
	}

	return c
}

// Read returns the reader of an aggregate type.
func Read[S proto.Message](t testing.TB, aggregate *decider.Aggregate[S]) cqrsflow.Reader[S] {
	t.Helper()
	return cqrsflow.Read(Start(t).App, aggregate)
}

// AsUser returns the test's context with a user as the principal, so that the policies for this user apply to commands
// and reads. Without AsUser, commands and reads run as the application itself, which may do everything. Write a user of
// a tenant as "acme/ada".
func AsUser(t testing.TB, user string, roles ...string) context.Context {
	tenant, id := splitTenant(event.StreamID(user))
	if err := (event.Address{Tenant: tenant, Stream: id}).Check(); err != nil {
		t.Fatalf("the ID of a user must be valid as that of a stream: %v", err)
	}

	return principal.NewContext(t.Context(), principal.Principal{
		Kind:   principal.User,
		ID:     string(id),
		Tenant: tenant,
		Roles:  roles,
	})
}

// splitTenant returns the parts of "acme/ada", or an empty tenant and "ada".
func splitTenant(name event.StreamID) (tenant string, id event.StreamID) {
	if tenant, id, found := strings.Cut(string(name), "/"); found {
		return tenant, event.StreamID(id)
	}

	return "", name
}

const (
	// awaitTimeout is how long Await waits. pollInterval is the time between two reads.
	awaitTimeout = time.Minute
	pollInterval = 50 * time.Millisecond
)

// Await reads a stream's state until done returns true for it, and returns that state. Use it for the effects of
// reactors and deadlines, for which there is no position to wait for. It also waits for a stream that does not exist
// yet. After a minute, the test fails with the last state. A stream of a tenant is written "acme/s-1".
func Await[S proto.Message](t testing.TB, aggregate *decider.Aggregate[S], id event.StreamID, done func(S) bool) S {
	t.Helper()
	streams := Read(t, aggregate)
	tenant, id := splitTenant(id)
	timeout := time.After(awaitTimeout)
	ticker := time.NewTicker(pollInterval)
	defer ticker.Stop()
	for {
		row, err := streams.State(principal.WithTenant(t.Context(), tenant), id)
		if err == nil && done(row.State) {
			return row.State
		}
		if err != nil && !errors.Is(err, event.ErrNotFound) {
			t.Fatal(err)
		}

		select {
		case <-timeout:
			t.Fatalf("%s does not have the expected state after %v: %v, %v", id, awaitTimeout, row.State, err)
		case <-ticker.C:
		}
	}
}
