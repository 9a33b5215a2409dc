//go:build integration || full

package schedule_test

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers/schedule"
	"github.com/cqrsflow/cqrsflow/embedded"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

func TestLostTableIsCreatedWithoutARestart(t *testing.T) {
	testmode.RequireServers(t)
	spec := schedule.Spec{Name: "report", Cron: "@yearly", Location: "UTC"}
	spec.Run = func(context.Context, *cqrsflow.App, time.Time) error { return nil }
	app, err := cqrsflow.New(cqrsflow.Config{
		Authenticate: login,
		DataDir:      t.TempDir(),
		OpsAddr:      "127.0.0.1:0",
		Partitions:   1,
		Logger:       slog.New(slog.DiscardHandler),
	}, cqrsflow.Aggregate(order.Aggregate), schedule.Part(spec), embedded.Config{Kafka: "127.0.0.1:0"}.Part())
	require.NoError(t, err)

	ended := make(chan error, 1)
	go func() { ended <- app.Run(t.Context()) }()
	t.Cleanup(func() { assert.NoError(t, <-ended) })
	require.NoError(t, app.Ready(t.Context()))
	pool, err := app.Pool(t.Context())
	require.NoError(t, err)

	pgtest.Exec(t, pool, `DROP SCHEMA cqrsflow_schedules CASCADE`)

	poll.Until(t, "the schedule is listed again", func() bool {
		return strings.Contains(request(app, "admin", "GET /v1/pipeline/schedules"), `"name":"report"`)
	})
}
