package httpserver

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
)

type connKey struct{}

func withConn(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, connKey{}, c)
}

// LimitSendBuffer limits what the kernel keeps for a client that does not read, which is otherwise megabytes. It does
// nothing if the request has not come through a Server, or shares its connection with others: HTTP/2 has flow control
// of its own.
func LimitSendBuffer(r *http.Request, bytes int) {
	conn := r.Context().Value(connKey{})
	if secure, ok := conn.(*tls.Conn); ok {
		conn = secure.NetConn()
	}

	if tcp, ok := conn.(*net.TCPConn); ok && r.ProtoMajor == 1 {
		_ = tcp.SetWriteBuffer(bytes) // it fails only if the connection is closed
	}
}
