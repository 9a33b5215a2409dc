package harness

import (
	"math/rand/v2"
	"net"
	"strconv"
	"sync"
	"testing"
)

// The ports are below the range for outgoing connections, so no connection takes one between its choice and its use, or
// while its process restarts.
const (
	firstPort = 20_000
	lastPort  = 32_000
)

var given struct {
	sync.Mutex
	ports map[int]bool
}

// FreeAddr returns a local address that nobody listens on. It never returns the same one twice.
func FreeAddr(t testing.TB) string {
	t.Helper()
	given.Lock()
	defer given.Unlock()
	if given.ports == nil {
		given.ports = map[int]bool{}
	}

	for range 1000 {
		port := firstPort + rand.IntN(lastPort-firstPort)
		if given.ports[port] {
			continue
		}

		addr := net.JoinHostPort("127.0.0.1", strconv.Itoa(port))
		l, err := net.Listen("tcp", addr)
		if err != nil {
			continue
		}

		_ = l.Close()
		given.ports[port] = true
		return addr
	}

	t.Fatalf("no free port from %d to %d", firstPort, lastPort)
	return ""
}
