package httpserver

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
)

// connKey is the context key of a request's net.Conn.
type connKey struct{}

// withConn stores the connection in the context, for LimitSendBuffer. It is the server's ConnContext.
func withConn(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, connKey{}, c)
}

// LimitSendBuffer limits the data that the kernel buffers for a client that does not read. The default is several
// megabytes. LimitSendBuffer does nothing if the request did not come through a Server. It also does nothing for
// HTTP/2, where requests share a connection and the protocol provides flow control.
func LimitSendBuffer(r *http.Request, bytes int) {
	conn := r.Context().Value(connKey{})
	if secure, ok := conn.(*tls.Conn); ok {
		conn = secure.NetConn()
	}

	if tcp, ok := conn.(*net.TCPConn); ok && r.ProtoMajor == 1 {
		_ = tcp.SetWriteBuffer(bytes) // it fails only if the connection is closed
	}
}
