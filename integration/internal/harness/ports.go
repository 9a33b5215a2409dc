package harness

import (
	"net"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/internal/testkit/ports"
)

// FreeAddr returns an unused local address that no other test gets.
func FreeAddr(t testing.TB) string {
	t.Helper()
	port, err := ports.Reserve()
	require.NoError(t, err)

	return net.JoinHostPort("127.0.0.1", strconv.Itoa(port))
}
