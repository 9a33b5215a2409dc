package random_test

import (
	"log/slog"
	"net"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/embedded/kafka"
	"github.com/cqrsflow/cqrsflow/embedded/postgres"
	"github.com/cqrsflow/cqrsflow/integration/internal/containers"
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
	logger := slog.New(slog.DiscardHandler)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)

	broker, err := kafka.Start(t.Context(), kafka.Config{Listener: listener, DataDir: t.TempDir(), Logger: logger})
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, broker.Close()) })

	database, err := postgres.Start(t.Context(), postgres.Config{DataDir: t.TempDir(), Logger: logger})
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, database.Close()) })

	return servers{broker: broker.Addr(), postgresURL: database.URL()}
}

// startContainers returns servers that all runs share.
func startContainers(t *testing.T) servers {
	testmode.RequireFull(t)
	return servers{broker: containers.Kafka(t).Brokers[0], postgresURL: containers.Postgres(t).URL}
}
