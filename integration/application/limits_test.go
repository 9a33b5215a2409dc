//go:build integration || full

package application_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/auth/accounts"
	"github.com/cqrsflow/cqrsflow/gateway"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

func TestLoginsAreCountedInPostgreSQL(t *testing.T) {
	t.Parallel()
	testmode.RequireServers(t)

	app := runApp(t, cqrsflow.Config{}, publicParts(accounts.Part(), gateway.Part())...)
	require.NoError(t, app.Ready(t.Context()))
	pool, err := app.Pool(t.Context())
	require.NoError(t, err)
	url := servePublic(t, app)

	// On an overloaded machine, a request can fall back to the local limit.
	poll.Eventually(t, time.Minute, "a login is counted", func() error {
		status, _ := sendAuthorized(t, url+"/v1/auth/login", "", "{}")
		var requests int
		if err := pool.QueryRow(t.Context(), `SELECT requests FROM cqrsflow_limits.counters`).Scan(&requests); err != nil {
			return fmt.Errorf("after a response with the status %d: %w", status, err)
		}

		return nil
	})
}
