package harness

import (
	"log/slog"
	"net"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/internal/devserver/kafkaserver"
	"github.com/cqrsflow/cqrsflow/internal/devserver/pgserver"
)

// StartEmbedded returns the address of a new broker, and the URL of a new PostgreSQL for its superuser. Both
// servers stop at the end of the test.
func StartEmbedded(t testing.TB) (broker, postgresURL string) {
	cluster, database := StartEmbeddedServers(t)
	return cluster.Addr(), database.URL()
}

// StartEmbeddedServers is like StartEmbedded, for a test that stops a server early.
func StartEmbeddedServers(t testing.TB) (*kafkaserver.Server, *pgserver.Server) {
	logger := slog.New(slog.DiscardHandler)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)

	cluster, err := kafkaserver.Start(t.Context(),
		kafkaserver.Config{Listener: listener, DataDir: t.TempDir(), Logger: logger})
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, cluster.Close()) })

	config := pgserver.Config{DataDir: t.TempDir(), Disposable: true, Logger: logger}
	database, err := pgserver.Start(t.Context(), config)
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, database.Close()) })

	return cluster, database
}
