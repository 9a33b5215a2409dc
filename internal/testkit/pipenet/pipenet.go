// Package pipenet serves HTTP in memory, so that a test can use the clock of synctest.
package pipenet

import (
	"context"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"time"
)

// Server is an HTTP server that only its method Dial can reach.
type Server struct {
	accepted chan net.Conn
	dialed   atomic.Int64
}

// Serve runs a handler until the end of the test.
func Serve(t *testing.T, handler http.HandlerFunc) *Server {
	t.Helper()
	s := &Server{accepted: make(chan net.Conn)}
	server := &http.Server{Handler: handler, ReadHeaderTimeout: time.Minute}
	go func() { _ = server.Serve(listener(s.accepted)) }()
	t.Cleanup(func() { _ = server.Close() })
	return s
}

// Dial is a function for http.Transport.DialContext.
func (s *Server) Dial(context.Context, string, string) (net.Conn, error) {
	client, server := net.Pipe()
	s.dialed.Add(1)
	s.accepted <- server
	return client, nil
}

// Connections returns the number of calls of Dial.
func (s *Server) Connections() int { return int(s.dialed.Load()) }

type listener chan net.Conn

func (l listener) Accept() (net.Conn, error) {
	if conn, ok := <-l; ok {
		return conn, nil
	}

	return nil, net.ErrClosed
}

func (listener) Addr() net.Addr { return &net.TCPAddr{} }

func (l listener) Close() error {
	close(l)
	return nil
}
