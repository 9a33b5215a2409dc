// Package ports chooses TCP ports for servers that tests start in other processes or containers.
package ports

import (
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
)

// These ports are below the range for outgoing connections. No connection can therefore take a port between the time
// when it is chosen and the time when it is used, or while its server restarts.
const (
	firstPort = 20_000
	lastPort  = 32_000
)

// reservations keeps the sockets of Reserve open, which the garbage collector would otherwise close.
var reservations struct {
	sync.Mutex
	sockets []*net.UDPConn
}

// Reserve returns an unused TCP port. Until this process ends, no other call returns the same port, neither in this
// process nor in the tests of other packages, which run at the same time. It is safe for concurrent use.
func Reserve() (int, error) { return ReserveRange(1) }

// ReserveRange is like [Reserve], but reserves count consecutive ports, and returns the first.
func ReserveRange(count int) (int, error) {
	const maxAttempts = 1000
	for range maxAttempts {
		port := firstPort + rand.IntN(lastPort-firstPort-count)
		reserved := 0
		for reserved < count && reserve(port+reserved) {
			reserved++
		}
		if reserved == count {
			return port, nil
		}
	}

	return 0, fmt.Errorf("no free port from %d to %d", firstPort, lastPort)
}

// reserve reports whether it has reserved the port. The reservation is a UDP socket with the same number: only one
// process can have it, it leaves the TCP port free, and the operating system releases it when the process ends.
func reserve(port int) bool {
	loopback := net.IPv4(127, 0, 0, 1)
	socket, err := net.ListenUDP("udp", &net.UDPAddr{IP: loopback, Port: port})
	if err != nil {
		return false
	}

	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: loopback, Port: port})
	if err != nil {
		_ = socket.Close()
		return false
	}

	_ = listener.Close()
	reservations.Lock()
	defer reservations.Unlock()
	reservations.sockets = append(reservations.sockets, socket)
	return true
}
