package harness

import (
	"strings"
	"testing"

	"github.com/cqrsflow/cqrsflow/internal/testkit/containers"
)

// OnContainers creates a System on servers in containers, or skips the test if Docker is unavailable. The tests of a
// package share the servers that TestMain passes to containers.Main. The settings apply to every process.
func OnContainers(t testing.TB, settings ...string) *System {
	t.Helper()
	containers.Require(t)
	return NewSystem(t, Servers{
		Brokers:       strings.Join(containers.Kafka(t).Brokers, ","),
		Pooled:        containers.Platform("pgbouncer"),
		Postgres:      containers.Postgres(t).URL,
		Elasticsearch: containers.Elasticsearch(t).URL,
	}, settings...)
}

// AllRoles are the roles of `cqrsflow serve`, without identity and gateway.
var AllRoles = []string{"command", "project", "react", "api"}
