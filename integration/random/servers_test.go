package random_test

import (
	"testing"

	"github.com/cqrsflow/cqrsflow/integration/internal/containers"
	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

// servers are one broker, and a PostgreSQL whose URL is that of a superuser.
type servers struct {
	broker, postgresURL string
}

// platform is a kind of servers.
type platform struct {
	name  string
	start func(*testing.T) servers
	// scenes determines the length of the plans.
	scenes int
}

var platforms = []platform{
	{name: "embedded", start: startEmbedded, scenes: shortPlan},
	{name: "containers", start: startContainers, scenes: longPlan},
}

func startEmbedded(t *testing.T) servers {
	broker, postgresURL := harness.StartEmbedded(t)
	return servers{broker: broker, postgresURL: postgresURL}
}

// startContainers returns servers that all runs share.
func startContainers(t *testing.T) servers {
	testmode.RequireFull(t)
	return servers{broker: containers.Kafka(t).Brokers[0], postgresURL: containers.Postgres(t).URL}
}
