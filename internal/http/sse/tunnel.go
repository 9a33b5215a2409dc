package sse

import (
	"bufio"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/http/httpserver"
)

const (
	// maxCheckAge is how long data may pass through a tunnel after its caller was last authenticated. Unlike a stream,
	// a tunnel is not checked for each message, because a client could then cause any number of database queries.
	maxCheckAge = time.Second
	// idleCheckInterval is how often the caller of a tunnel without traffic is authenticated.
	idleCheckInterval = 5 * time.Second
)

// tunnel is the connection of a stream that has switched protocols, such as a WebSocket. It is closed when the stream's
// context ends, when the caller's credentials are no longer valid, and when the client does not read.
type tunnel struct {
	net.Conn
	stream *stream
	// watched is closed when watch has returned.
	watched chan struct{}

	// mu is held during a check, so that no data passes in either direction until the result is known.
	mu        sync.Mutex
	checkedAt time.Time
}

// Hijack implements http.Hijacker. The connection counts as an open stream until the handler returns. The handler must
// close the connection, and may use the buffered writer only for the header of its response.
func (s *stream) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, buffered, err := http.NewResponseController(s.ResponseWriter).Hijack()
	if err != nil {
		return nil, nil, err
	}

	if s.request.Began != nil {
		s.request.Began()
	}

	httpserver.LimitSendBuffer(s.request.Request, sendBuffer)
	t := &tunnel{Conn: conn, stream: s, watched: make(chan struct{})}
	go t.watch()
	return t, buffered, nil
}

// watch checks the caller regularly, and closes the connection when the stream ends.
func (t *tunnel) watch() {
	defer close(t.watched)
	defer t.Conn.Close()
	ticker := time.NewTicker(idleCheckInterval)
	defer ticker.Stop()
	for t.stream.ctx.Err() == nil {
		select {
		case <-ticker.C:
			_ = t.check() // a failed check ends the stream
		case <-t.stream.ctx.Done():
		}
	}
}

// check authenticates the caller again, unless the last check is recent. If it fails, it ends the stream.
func (t *tunnel) check() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err := t.stream.ctx.Err(); err != nil {
		return err
	}
	if time.Since(t.checkedAt) < maxCheckAge {
		return nil
	}

	if err := t.stream.reauthenticate(); err != nil {
		t.stream.cancel()
		return err
	}

	t.checkedAt = time.Now()
	return nil
}

// Read returns the client's data if the caller's credentials are still valid.
func (t *tunnel) Read(b []byte) (int, error) {
	n, err := t.Conn.Read(b)
	if n == 0 && err != nil {
		t.stream.cancel() // otherwise a backend that ignores the end of its input would keep the stream open
		return 0, err
	}

	if err := t.check(); err != nil {
		return 0, err
	}

	return n, err
}

// Write sends data to the client if the caller's credentials are still valid.
func (t *tunnel) Write(b []byte) (int, error) {
	if err := t.check(); err != nil {
		return 0, err
	}

	_ = t.Conn.SetWriteDeadline(time.Now().Add(clientTimeout)) // if the connection is closed, Write reports that
	return t.Conn.Write(b)
}

// Close ends the stream, and waits until the connection is closed.
func (t *tunnel) Close() error {
	t.stream.cancel()
	<-t.watched
	return nil
}
