package schedule_test

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/embedded"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
	"github.com/cqrsflow/cqrsflow/schedule"
)

// After a restore or an outage, the role "api" is ready long before the lists are. A run on an incomplete list would
// succeed, and omit streams.
func TestRunWaitsForTheReadModels(t *testing.T) {
	testmode.RequireServers(t)
	spec := schedule.Spec{Name: "report", Cron: "@yearly", Location: "UTC", Timeout: 2 * time.Second}
	spec.Run = func(context.Context, *cqrsflow.App, time.Time) error {
		t.Error("the run began although no process writes the read models")
		return nil
	}
	app, err := cqrsflow.New(cqrsflow.Config{
		Roles:        []string{"command", "api"},
		Authenticate: login,
		Data:         t.TempDir(),
		OpsAddr:      "127.0.0.1:0",
		Partitions:   1,
		Logger:       slog.New(slog.DiscardHandler),
	}, cqrsflow.Aggregate(order.Aggregate), schedule.Part(spec), embedded.Config{Kafka: "127.0.0.1:0"}.Part())
	if err != nil {
		t.Fatal(err)
	}

	ended := make(chan error, 1)
	go func() { ended <- app.Run(t.Context()) }()
	t.Cleanup(func() {
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	orders, err := cqrsflow.Client(app, order.Aggregate)
	if err != nil {
		t.Fatal(err)
	}

	// Even a rejected command is a record that the history must process.
	if rejected, err := orders.Do(t.Context(), "o-1", &orderv1.PayOrder{}); rejected.Kind == 0 {
		t.Fatal(err)
	}

	expectText(t, request(app, "admin", "POST /v1/pipeline/schedules/report/run"), "200 ")
	logtest.Until(t, "the status names the read model", func() bool {
		return strings.Contains(request(app, "admin", "GET /v1/pipeline/schedules"), "wait for the read model history")
	})
}
