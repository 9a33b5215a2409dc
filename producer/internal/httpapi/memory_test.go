package httpapi_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/testkit/apitest"
)

// A caller has room for a few large bodies at a time, however slowly they arrive. The caller's further large bodies
// wait; small bodies are not affected.
func TestLargeBodiesWaitForRoom(t *testing.T) {
	const large = 1 << 20
	f := apitest.New(t, func(c *apitest.Setup) { c.MaxBody, c.MaxBatchBody = large, large })
	var sending sync.WaitGroup
	defer sending.Wait()
	var bodies []*io.PipeWriter
	for range api.LargeBodies / 2 { // the share of one caller
		out, in := io.Pipe()
		bodies = append(bodies, in)
		r := httptest.NewRequest(http.MethodPost, "/v1/commands", out)
		r.ContentLength = large
		r.Header.Set("Content-Type", "application/x-ndjson")
		sending.Go(func() { f.Send(r).Want(400) })
		if _, err := in.Write([]byte("{}")); err != nil { // it is being read, so it has its room
			t.Fatal(err)
		}
	}

	for _, length := range []int64{large, -1} {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		r := httptest.NewRequest(http.MethodPost, "/v1/commands", strings.NewReader("")).WithContext(ctx)
		r.ContentLength = length
		if p := f.Send(r).Want(503).Problem(); p.Code != "unavailable" {
			t.Errorf("%+v", p)
		}

		cancel()
	}

	f.Do(http.MethodPost, "/v1/orders/o1/place", apitest.PlaceBody).Want(200)
	for _, in := range bodies {
		_ = in.CloseWithError(errors.New("gone"))
	}

	sending.Wait()
	f.Do(http.MethodPost, "/v1/commands", strings.Repeat("\n", large-1), "Content-Type", "application/x-ndjson").
		Want(200)
}

func TestSmallBodiesThatDecodeToMuchWaitForRoom(t *testing.T) {
	dense := `{"lines":[` + strings.Repeat("{},", 1_999) + "{}]}"
	for path, body := range map[string]string{
		"/v1/orders/o1/place": dense,
		"/v1/commands":        `{"aggregate":"order","id":"o1","command":"place","data":` + dense + "}",
	} {
		synctest.Test(t, func(t *testing.T) {
			const requests = 250
			var decoded atomic.Int64
			proceed := make(chan struct{})
			f := apitest.New(t, func(c *apitest.Setup) {
				c.Check = func(*aggregates.Type, any) *event.FieldError {
					decoded.Add(1)
					<-proceed
					return &event.FieldError{Field: "lines", Message: "is too long"}
				}
			})
			var sending sync.WaitGroup
			for range requests {
				sending.Go(func() { f.Send(httptest.NewRequest(http.MethodPost, path, strings.NewReader(body))) })
			}

			synctest.Wait()
			atOnce := decoded.Load()
			close(proceed)
			sending.Wait()
			require.Less(t, atOnce, int64(200), path)
			require.EqualValues(t, requests, decoded.Load(), path)
		})
	}
}

func TestBodyWithTooManyMessagesIsRefused(t *testing.T) {
	body := `{"lines":[` + strings.Repeat("{},", 315_000) + "{}]}"
	problem := apitest.New(t).Do(http.MethodPost, "/v1/orders/o1/place", body).Want(400).Problem()
	require.Contains(t, problem.Detail, "more than 100000 nested messages")
}

func TestErrorsDoNotRepeatAHugeName(t *testing.T) {
	f := apitest.New(t)
	body := `{"` + strings.Repeat("x", 500_000) + `":1}`
	for _, response := range []apitest.Reply{
		f.Do(http.MethodPost, "/v1/orders/o1/place", body),
		f.Do(http.MethodPost, "/v1/commands", body, "Content-Type", "application/x-ndjson"),
	} {
		require.Less(t, len(response.Body), 3000)
		require.Contains(t, response.Body, "unknown field")
	}
}

func TestLimitOfCommandsCanBeRaised(t *testing.T) {
	f := apitest.New(t, func(c *apitest.Setup) { c.MaxCommand = 1 << 20 })
	body := `{"text":"` + strings.Repeat("a", 1_000_000) + `"}`
	problem := f.Do(http.MethodPost, "/v1/orders/o1/annotate", body).Want(422).Problem()
	require.NotEmpty(t, problem.CommandID, "the command was published, and then validated")
}
