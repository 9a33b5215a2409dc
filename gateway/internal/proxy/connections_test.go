package proxy

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// pipeListener is a network in memory, with which a test can use the clock of synctest.
type pipeListener struct {
	net.Listener
	accepted chan net.Conn
	dialed   atomic.Int64
}

func (l *pipeListener) dial(context.Context, string, string) (net.Conn, error) {
	client, server := net.Pipe()
	l.dialed.Add(1)
	l.accepted <- server
	return client, nil
}

func (l *pipeListener) Accept() (net.Conn, error) {
	if conn, ok := <-l.accepted; ok {
		return conn, nil
	}

	return nil, net.ErrClosed
}

func (l *pipeListener) Addr() net.Addr { return &net.TCPAddr{} }

func (l *pipeListener) Close() error {
	close(l.accepted)
	return nil
}

func TestBusyConnectionsExpire(t *testing.T) {
	for _, method := range []string{http.MethodGet, http.MethodPost} {
		synctest.Test(t, func(t *testing.T) {
			listener := &pipeListener{accepted: make(chan net.Conn)}
			work := func(http.ResponseWriter, *http.Request) { <-time.After(7 * time.Second) }
			server := &http.Server{Handler: http.HandlerFunc(work), ReadHeaderTimeout: time.Minute}
			go func() { _ = server.Serve(listener) }()
			defer server.Close()

			gateway, err := New(Config{Unguarded: true, Logger: slog.New(slog.DiscardHandler), Table: Table{
				Backends: []Backend{{Name: "one", URL: "http://backend.invalid"}},
				Routes:   []Route{{Methods: []string{method}, Path: "/work", Backend: "one"}},
			}})
			require.NoError(t, err)
			defer gateway.Close()
			gateway.backends["one"].pool.transport.DialContext = listener.dial
			gateway.backends["one"].freshPool.transport.DialContext = listener.dial

			for range 12 {
				response := httptest.NewRecorder()
				gateway.ServeHTTP(response, httptest.NewRequest(method, "/work", nil))
				require.Equal(t, http.StatusOK, response.Code, method)
				synctest.Wait()
			}

			require.EqualValues(t, 3, listener.dialed.Load(), "connections for 84 s of %s", method)
		})
	}
}
