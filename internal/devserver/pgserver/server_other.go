//go:build !unix

package pgserver

import (
	"context"
	"errors"
	"runtime"
)

// Server would be a running embedded server, which this operating system does not support.
type Server struct{}

// Start returns an error, because the embedded server needs Unix sockets and signals.
func Start(context.Context, Config) (*Server, error) {
	return nil, errors.New("embedded postgres: not available on " + runtime.GOOS +
		": use your own server with CQRSFLOW_POSTGRES_URL")
}

// URL returns "".
func (*Server) URL() string { return "" }

// Done returns nil.
func (*Server) Done() <-chan struct{} { return nil }

// Close does nothing.
func (*Server) Close() error { return nil }
