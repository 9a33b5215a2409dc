package containers

import (
	"context"
	"fmt"
	"os"
	"sync"
	"testing"
)

// Shared selects a kind of server that the tests of a package share; see Main.
type Shared func(*sharedServers)

// WithKafka shares one Kafka.
func WithKafka() Shared { return share(kafkaName) }

// WithPostgres shares one PostgreSQL.
func WithPostgres() Shared { return share(postgresName) }

// WithElasticsearch shares one Elasticsearch.
func WithElasticsearch() Shared { return share(elasticsearchName) }

func share(kind string) Shared {
	return func(s *sharedServers) { s.kinds[kind] = &sharedServer{} }
}

// Main runs the tests of a package, which share one server of each given kind. A server starts when a test first needs
// it, and is removed after all tests. Call Main from TestMain. Tests that share a server must use different names for
// topics, tables and indexes.
func Main(m *testing.M, kinds ...Shared) {
	for _, k := range kinds {
		k(&shared)
	}

	m.Run() // the testing package exits with the result
	shared.remove()
}

var shared = sharedServers{kinds: map[string]*sharedServer{}}

// sharedServers contains the servers that are shared, by kind. The map does not change once the tests run, so it needs
// no lock.
type sharedServers struct {
	kinds map[string]*sharedServer
}

// sharedServer is a server that starts on first use.
type sharedServer struct {
	once   sync.Once
	server *Server
	err    error
}

// get returns the shared server of this kind, or nil if the kind is not shared.
func (s *sharedServers) get(t testing.TB, serverSpec *spec) *Server {
	t.Helper()
	entry := s.kinds[serverSpec.Name]
	if entry == nil {
		return nil
	}

	// The server outlives the first test, so it cannot use that test's context.
	entry.once.Do(func() { entry.server, entry.err = run(context.Background(), serverSpec, "shared") })
	if entry.err != nil {
		t.Fatal(entry.err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the end of the log of the shared %s:\n%s", serverSpec.Name, entry.server.Logs(context.Background()))
		}
	})
	return entry.server
}

func (s *sharedServers) remove() {
	for _, entry := range s.kinds {
		if entry.server == nil {
			continue
		}

		if err := entry.server.remove(); err != nil { // no test is left to fail, and the next process tries again
			fmt.Fprintln(os.Stderr, err)
		}
	}
}
