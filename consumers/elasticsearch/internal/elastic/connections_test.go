package elastic

import (
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/elastic/go-elasticsearch/v8/esapi"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/internal/testkit/pipenet"
)

func TestBusyConnectionsExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := pipenet.Serve(t, func(w http.ResponseWriter, _ *http.Request) {
			<-time.After(7 * time.Second)
			_, _ = w.Write([]byte("{}"))
		})
		client, err := Connect(Config{URLs: []string{"http://search.invalid"}, Timeout: time.Minute})
		require.NoError(t, err)
		defer client.Close()
		client.pool.Current().Proxy = nil
		client.pool.Current().DialContext = server.Dial

		for range 12 {
			require.NoError(t, client.Do(t.Context(), esapi.ClusterHealthRequest{}, nil))
			synctest.Wait()
		}

		require.Equal(t, 3, server.Connections(), "connections for 84 s")
	})
}
