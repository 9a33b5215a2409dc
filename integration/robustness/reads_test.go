//go:build full

package robustness_test

import (
	"errors"
	"math"
	"sync"
	"testing"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/containers"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// Clients read their own writes from the rows, the search index and the history, while each process and each store is
// killed and the read models are rebuilt. A client may have to repeat a query, but never gets a stale response.
func TestOwnWritesAreRead(t *testing.T) {
	b := newLoadedSystem(t, 100, math.MaxInt32)
	stopped := make(chan struct{})
	stop := sync.OnceFunc(func() { close(stopped) })
	defer stop()
	b.web.Read = true
	b.web.Stop = stopped
	b.web.Clients = 6
	b.spares = true
	b.begin()
	goesOn := func(when string) {
		t.Helper()
		n := b.web.Acknowledged() + 150 // five orders of each client
		poll.Eventually(t, harness.Timeout, "clients write and read "+when, func() error {
			return b.web.AtLeast(n)
		})
		t.Logf("%s: %d commands, %d repeated requests", when, b.web.Acknowledged(), b.web.Repeated())
	}
	goesOn("at first")
	for _, role := range []string{"command", "project", "api"} {
		if err := b.roles[role].Kill9(); err != nil {
			t.Fatal(err)
		}

		b.roles[role].Start(t)
		goesOn("after " + role + " was killed")
	}

	for name, server := range map[string]*containers.Server{
		"Kafka":         containers.Kafka(t).Server,
		"PostgreSQL":    containers.Postgres(t).Server,
		"Elasticsearch": containers.Elasticsearch(t).Server,
	} {
		if err := errors.Join(server.Kill(t.Context()), server.Restart(t.Context())); err != nil {
			t.Fatal(err)
		}

		goesOn("after " + name + " was killed")
	}

	b.Must(t, "projection", "rebuild", "--all")
	goesOn("after a rebuild")
	stop()
	b.finish()
	if b.web.Repeated() == 0 {
		t.Error("no request met a fault")
	}
}
