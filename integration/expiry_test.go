//go:build integration || full

package integration_test

import (
	"errors"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

func TestOldRejectionsExpire(t *testing.T) {
	t.Parallel()
	dev := harness.NewDev(t, "--history-rejection-retention", "48h")
	target := dev.Start(t)
	awaitStatus := func(id string, want int) {
		poll.Eventually(t, harness.Timeout, "the lookup of the command "+id, func() error {
			if response := target.Do(t, http.MethodGet, "/v1/orders/o-1/commands/"+id, ""); response.Status != want {
				return errors.New(response.String())
			}

			return nil
		})
	}
	for _, id := range []string{"old", "recent"} {
		response := target.Do(t, http.MethodPost, "/v1/orders/o-1/pay", "{}", "Idempotency-Key: "+id, "Prefer: wait=30")
		require.Equal(t, "order_not_found", response.Code())
		awaitStatus(id, http.StatusOK)
	}

	harness.Exec(t, target.Postgres,
		`UPDATE cqrsflow_history_v1.eventless SET recorded_time = now() - interval '49 hours' WHERE command_id = 'old'`)
	dev.Stop(t)
	target = dev.Start(t) // A process looks for expired outcomes when it starts.

	awaitStatus("old", http.StatusNotFound)
	awaitStatus("recent", http.StatusOK)
}
