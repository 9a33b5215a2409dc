//go:build integration || full

package random_test

import (
	"strings"
	"testing"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/containers"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

// servers are the addresses of the brokers, and a PostgreSQL whose URL is that of a superuser.
type servers struct {
	brokers     []string
	postgresURL string
	// cluster can make the brokers fail. It is nil for the embedded broker.
	cluster *containers.KafkaServer
}

// platform is a kind of servers, with the size of its plans.
type platform struct {
	name    string
	start   func(*testing.T) servers
	brokers int
	// scenes is the smallest number of disturbances in a plan or in a round. There are up to twice as many.
	scenes int
	// rounds is the number of rounds of a soak, and 0 for other plans.
	rounds int
}

var (
	embedded     = platform{name: "embedded", start: startEmbedded, brokers: 1, scenes: 4}
	threeBrokers = platform{name: "containers", start: startContainers, brokers: 3, scenes: 15}
	soak         = platform{name: "soak", start: startContainers, brokers: 3, scenes: 2, rounds: 30}
)

func startEmbedded(t *testing.T) servers {
	broker, postgresURL := harness.StartEmbedded(t)
	return servers{brokers: []string{broker}, postgresURL: postgresURL}
}

// startContainers returns brokers that belong to the run, because it makes them fail. All runs share PostgreSQL.
func startContainers(t *testing.T) servers {
	testmode.RequireFull(t)
	cluster := containers.Kafka(t, containers.ThreeBrokers())
	return servers{brokers: cluster.Brokers, postgresURL: containers.Postgres(t).URL, cluster: cluster}
}

func (s servers) brokerList() string { return strings.Join(s.brokers, ",") }
