package harness

import (
	"math/rand/v2"
	"net"
	"strconv"
	"sync"
	"testing"
)

// These ports are below the range for outgoing connections. No connection can therefore take a port between the time
// when it is chosen and the time when it is used, or while its process restarts.
const (
	firstPort = 20_000
	lastPort  = 32_000
)

// reserved holds the ports that FreeAddr has returned.
var reserved struct {
	sync.Mutex
	ports map[int]bool
}

// FreeAddr returns an unused local address. It never returns the same address twice.
func FreeAddr(t testing.TB) string {
	t.Helper()
	reserved.Lock()
	defer reserved.Unlock()
	if reserved.ports == nil {
		reserved.ports = map[int]bool{}
	}

	const maxAttempts = 1000
	for range maxAttempts {
		port := firstPort + rand.IntN(lastPort-firstPort)
		if reserved.ports[port] {
			continue
		}

		addr := net.JoinHostPort("127.0.0.1", strconv.Itoa(port))
		l, err := net.Listen("tcp", addr)
		if err != nil {
			continue
		}

		_ = l.Close()
		reserved.ports[port] = true
		return addr
	}

	t.Fatalf("no free port from %d to %d", firstPort, lastPort)
	return ""
}
