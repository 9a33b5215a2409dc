//go:build integration || full

package random_test

import (
	"context"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
)

// link is a proxy between one client and its servers. While it is cut, it behaves like a network that drops packets:
// neither side gets data or an error. Afterwards, the data arrives late, as TCP would retransmit it.
type link struct {
	listener net.Listener
	// connect returns the server's end of a new connection.
	connect func(client net.Conn) (net.Conn, error)
	// connections counts the open connections.
	connections atomic.Int64

	mu sync.Mutex
	// cuts is the number of overlapping cuts. repaired is closed while that number is zero.
	cuts     int
	repaired chan struct{}
}

// newLink serves until the test ends.
func newLink(t *testing.T, connect func(client net.Conn) (net.Conn, error)) *link {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)

	l := &link{listener: listener, connect: connect, repaired: make(chan struct{})}
	close(l.repaired)

	var serving sync.WaitGroup
	serving.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}

			serving.Go(func() { l.serve(t.Context(), client) })
		}
	})
	t.Cleanup(func() {
		_ = listener.Close()
		serving.Wait()
	})
	return l
}

func (l *link) addr() string { return l.listener.Addr().String() }

// cut cuts the links until repair is called.
func cut(links ...*link) (repair func()) {
	for _, l := range links {
		l.addCuts(1)
	}

	return func() {
		for _, l := range links {
			l.addCuts(-1)
		}
	}
}

func (l *link) addCuts(n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.cuts == 0 {
		l.repaired = make(chan struct{})
	}

	l.cuts += n
	if l.cuts == 0 {
		close(l.repaired)
	}
}

func (l *link) awaitRepair(ctx context.Context) {
	l.mu.Lock()
	repaired := l.repaired
	l.mu.Unlock()

	select {
	case <-repaired:
	case <-ctx.Done():
	}
}

// serve forwards a connection until one side closes it.
func (l *link) serve(ctx context.Context, client net.Conn) {
	l.connections.Add(1)
	defer l.connections.Add(-1)
	defer client.Close()
	l.awaitRepair(ctx)
	server, err := l.connect(client)
	if err != nil {
		return
	}

	closeBoth := func() {
		_ = client.Close()
		_ = server.Close()
	}
	defer context.AfterFunc(ctx, closeBoth)()

	var forwarding sync.WaitGroup
	for from, to := range map[net.Conn]net.Conn{client: server, server: client} {
		forwarding.Go(func() {
			defer closeBoth()
			l.forward(ctx, from, to)
		})
	}

	forwarding.Wait()
}

// forward copies data until an error occurs. A cut also delays the news that a side has closed the connection.
func (l *link) forward(ctx context.Context, from io.Reader, to io.Writer) {
	buffer := make([]byte, 16<<10)
	for {
		n, readErr := from.Read(buffer)
		l.awaitRepair(ctx)
		if _, err := to.Write(buffer[:n]); err != nil || readErr != nil {
			return
		}
	}
}
