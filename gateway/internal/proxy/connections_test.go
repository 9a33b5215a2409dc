package proxy

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/internal/testkit/pipenet"
)

func TestBusyConnectionsExpire(t *testing.T) {
	for _, method := range []string{http.MethodGet, http.MethodPost} {
		synctest.Test(t, func(t *testing.T) {
			server := pipenet.Serve(t, func(http.ResponseWriter, *http.Request) { <-time.After(7 * time.Second) })
			gateway, err := New(Config{Unguarded: true, Logger: slog.New(slog.DiscardHandler), Table: Table{
				Backends: []Backend{{Name: "one", URL: "http://backend.invalid"}},
				Routes:   []Route{{Methods: []string{method}, Path: "/work", Backend: "one"}},
			}})
			require.NoError(t, err)
			defer gateway.Close()
			gateway.backends["one"].pool.Current().DialContext = server.Dial
			gateway.backends["one"].freshPool.Current().DialContext = server.Dial

			for range 12 {
				response := httptest.NewRecorder()
				gateway.ServeHTTP(response, httptest.NewRequest(method, "/work", nil))
				require.Equal(t, http.StatusOK, response.Code, method)
				synctest.Wait()
			}

			require.Equal(t, 3, server.Connections(), "connections for 84 s of %s", method)
		})
	}
}
