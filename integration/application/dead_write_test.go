//go:build integration || full

package application_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers/projection"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/query"
)

// placedOrders dead-letters the order "bad".
var placedOrders = projection.Spec{
	Name:          "placed",
	SchemaVersion: 1,
	Migrations: fstest.MapFS{
		"00001_placed.sql": {Data: []byte("-- +goose Up\nCREATE TABLE placed (id text CHECK (id <> 'bad'));")},
	},
	On: []projection.Handler{
		projection.On(func(q *pgx.Batch, e *event.Recorded, _ *orderv1.OrderPlaced) {
			q.Queue(`INSERT INTO placed VALUES ($1)`, string(e.Stream))
		}),
	},
}

var countPlaced = query.Spec[int]{
	Path: "/v1/placed", Model: placedOrders.Name,
	Handle: func(ctx context.Context, r *query.Request) (n int, err error) {
		return n, r.Tx.QueryRow(ctx, `SELECT count(*) FROM placed`).Scan(&n)
	},
}

// countJoined belongs to a read model without dead letters.
var countJoined = query.Spec[int]{
	Path: "/v1/joined", Model: "orders", Joins: []string{placedOrders.Name}, Handle: countPlaced.Handle,
}

func TestAQueryAfterADeadLetteredWriteFails(t *testing.T) {
	t.Parallel()
	app := run(t, cqrsflow.Aggregate(order.Aggregate, cqrsflow.List()), projection.Part(placedOrders),
		cqrsflow.Query(countPlaced), cqrsflow.Query(countJoined),
		cqrsflow.Policies(`@id("all") permit (principal, action, resource);`))
	require.NoError(t, app.Ready(t.Context()))
	serve := func(method, path, body, header, value string) *httptest.ResponseRecorder {
		r := httptest.NewRequest(method, path, strings.NewReader(body))
		r.SetBasicAuth("ada", "")
		r.Header.Set("Content-Type", "application/json")
		r.Header.Set("Prefer", "wait=60")
		r.Header.Set("Idempotency-Key", "the-same-for-each-stream")
		r.Header.Set(header, value)
		w := httptest.NewRecorder()
		app.ServeHTTP(w, r)
		return w
	}
	place := func(id string) *httptest.ResponseRecorder {
		const body = `{"customer": "ada", "lines": [{"sku": "x", "quantity": 1,
			"price": {"amount": "1.00", "currency": "USD"}}]}`
		placed := serve(http.MethodPost, "/v1/orders/"+id+"/place", body, "Cqrs-Wait-For", "sql")
		require.Equal(t, http.StatusOK, placed.Code, placed.Body)
		return placed
	}
	readAfter := func(path string, write *httptest.ResponseRecorder) *httptest.ResponseRecorder {
		return serve(http.MethodGet, path, "", "Cqrs-After", write.Header().Get("Cqrs-Position"))
	}

	others := []*httptest.ResponseRecorder{place("a"), place("b"), place("c"), place("d")}
	assert.Empty(t, readAfter("/v1/placed", others[0]).Header().Get("Cqrs-Stale"))

	bad := place("bad")
	assert.Contains(t, bad.Body.String(), `"behind":["sql"]`)
	refused := readAfter("/v1/placed", bad)
	assert.Equal(t, http.StatusServiceUnavailable, refused.Code)
	assert.Contains(t, refused.Body.String(), "projection_behind")
	assert.Equal(t, http.StatusOK, readAfter("/v1/orders/bad", bad).Code, "another read model")
	assert.Equal(t, http.StatusServiceUnavailable, readAfter("/v1/joined", bad).Code, "a join")

	for _, write := range append(others, place("e"), place("f"), place("g"), place("h")) {
		count := readAfter("/v1/placed", write)
		assert.Equal(t, http.StatusOK, count.Code, count.Body)
		assert.Equal(t, "dead-letters", count.Header().Get("Cqrs-Stale"))
	}

	retried := place("bad")
	assert.Equal(t, "true", retried.Header().Get("Idempotent-Replayed"))
	assert.Contains(t, retried.Body.String(), `"behind":["sql"]`)
	assert.Equal(t, http.StatusServiceUnavailable, readAfter("/v1/placed", retried).Code, "a retry")
	for i, id := range []string{"a", "b", "c", "d"} {
		assert.Equal(t, others[i].Header().Get("Cqrs-Position"), place(id).Header().Get("Cqrs-Position"), "a retry")
	}
}
