package ports

import (
	"net"
	"runtime"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAReservedPortIsFreeOnlyForItsServer(t *testing.T) {
	port, err := Reserve()
	require.NoError(t, err)

	runtime.GC()
	require.False(t, reserve(port), "the port was reserved twice")

	listener, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(port)))
	require.NoError(t, err)
	require.NoError(t, listener.Close())
}
