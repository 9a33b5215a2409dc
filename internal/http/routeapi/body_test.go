package routeapi_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

func TestSmallBodiesThatDecodeToMuchCountAsLarge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		proceed := make(chan struct{})
		handler := newHandler(func(http.ResponseWriter, *http.Request) error {
			<-proceed
			return nil
		})
		var running sync.WaitGroup
		defer running.Wait()
		defer close(proceed)
		post := func(body string) int {
			return serve(handler, httptest.NewRequest(http.MethodPost, "/", strings.NewReader(body))).Code
		}
		dense := "[" + strings.Repeat("{},", 20_000) + "{}]"
		for range 50 {
			running.Go(func() { post(dense) })
		}

		synctest.Wait()
		require.Equal(t, http.StatusTooManyRequests, post(dense))
	})
}
