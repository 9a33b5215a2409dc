package apiserver

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// A caller has room for a few large bodies at a time, however slowly they arrive. The caller's further large bodies
// wait; small bodies are not affected.
func TestLargeBodiesWaitForRoom(t *testing.T) {
	const large = 1 << 20
	f := newFixture(t, func(c *setup) { c.MaxBody, c.MaxBatchBody = large, large })
	var sending sync.WaitGroup
	defer sending.Wait()
	var bodies []*io.PipeWriter
	for range api.LargeBodies / 2 { // the share of one caller
		out, in := io.Pipe()
		bodies = append(bodies, in)
		r := httptest.NewRequest(http.MethodPost, "/v1/commands", out)
		r.ContentLength = large
		r.Header.Set("Content-Type", "application/x-ndjson")
		sending.Go(func() { f.send(r).want(400) })
		if _, err := in.Write([]byte("{}")); err != nil { // it is being read, so it has its room
			t.Fatal(err)
		}
	}

	for _, length := range []int64{large, -1} {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		r := httptest.NewRequest(http.MethodPost, "/v1/commands", strings.NewReader("")).WithContext(ctx)
		r.ContentLength = length
		if p := f.send(r).want(503).problem(); p.Code != "unavailable" {
			t.Errorf("%+v", p)
		}

		cancel()
	}

	f.do(http.MethodPost, "/v1/orders/o1/place", placeBody).want(200)
	for _, in := range bodies {
		_ = in.CloseWithError(errors.New("gone"))
	}

	sending.Wait()
	f.do(http.MethodPost, "/v1/commands", strings.Repeat("\n", large-1), "Content-Type", "application/x-ndjson").
		want(200)
}
