package contract_test

import (
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/embedded/kafka"
	"github.com/cqrsflow/cqrsflow/embedded/postgres"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testprogram"
)

// programDir contains the executable, once buildProgram has been called.
var programDir string

func TestMain(m *testing.M) {
	testmode.SetParallelism(4)
	m.Run() // the testing package exits with the result
	_ = os.RemoveAll(programDir)
}

var buildProgram = sync.OnceValues(func() (path string, err error) {
	if programDir, err = os.MkdirTemp("", "cqrsflow-test-"); err != nil {
		return "", err
	}

	path = filepath.Join(programDir, "program")
	return path, testprogram.Build("./program", path)
})

// startServers returns the address of a new broker, and the URL of a new PostgreSQL.
func startServers(t testing.TB) (broker, postgresURL string) {
	logger := slog.New(slog.DiscardHandler)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)

	cluster, err := kafka.Start(t.Context(), kafka.Config{Listener: listener, DataDir: t.TempDir(), Logger: logger})
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, cluster.Close()) })

	database, err := postgres.Start(t.Context(), postgres.Config{DataDir: t.TempDir(), Logger: logger})
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, database.Close()) })

	return cluster.Addr(), database.URL()
}
