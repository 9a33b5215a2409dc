//go:build integration || full

package application_test

import (
	"context"
	"errors"
	"net/http"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/query"
)

func TestTenantsAndJoinsOfTheHistoryWaitForTheFirstFill(t *testing.T) {
	t.Parallel()
	configs := make(chan *pgx.ConnConfig, 1)
	countEvents := query.Spec[int]{
		Path: "/v1/event-count", Model: "orders", Joins: []string{"history"},
		Handle: func(ctx context.Context, r *query.Request) (n int, err error) {
			select {
			case configs <- r.Tx.Conn().Config():
			default:
			}

			return n, r.Tx.QueryRow(ctx, `SELECT count(*) FROM history_events`).Scan(&n)
		},
	}
	app := run(t, cqrsflow.Aggregate(order.Aggregate, cqrsflow.List()), cqrsflow.Query(countEvents),
		cqrsflow.Policies(`@id("all") permit (principal, action, resource);`))
	require.NoError(t, app.Ready(t.Context()))
	status, body := ask(app, countEvents.Path, "ada", "Prefer", "wait=60")
	require.Equal(t, http.StatusOK, status, body)

	conn, err := pgx.ConnectConfig(t.Context(), <-configs)
	require.NoError(t, err)
	defer conn.Close(t.Context())
	keepUnfilled := func(model string) {
		_, err := conn.Exec(t.Context(), `LOCK cqrsflow_meta.consumers;
			UPDATE cqrsflow_meta.consumers SET filled_version = 0 WHERE consumer = '`+model+`';
			ALTER TABLE cqrsflow_meta.consumers ADD CHECK (consumer <> '`+model+`' OR filled_version = 0)`)
		require.NoError(t, err)
	}

	keepUnfilled("history")
	poll.Until(t, "the join is refused", func() bool {
		status, _ := ask(app, countEvents.Path, "ada", "Prefer", "wait=0")
		return status == http.StatusServiceUnavailable
	})

	reader := cqrsflow.Read(app, order.Aggregate)
	_, err = reader.Tenants(t.Context())
	assert.NoError(t, err)

	keepUnfilled("orders")
	poll.Until(t, "the tenants are refused", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := reader.Tenants(ctx)
		return errors.Is(err, query.ErrBehind)
	})
}
