//go:build integration || full

package schedule_test

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers/schedule"
	"github.com/cqrsflow/cqrsflow/cqrsflowtest"
	"github.com/cqrsflow/cqrsflow/embedded"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
	typev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/type/v1"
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
		ProcessRoles: []string{"command", "api"},
		Authenticate: login,
		DataDir:      t.TempDir(),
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
	orders, err := cqrsflow.Client(app.Privileged(), order.Aggregate)
	if err != nil {
		t.Fatal(err)
	}

	line := &orderv1.Line{Sku: "cd-1", Quantity: 1, Price: &typev1.Money{Amount: "1.00", Currency: "USD"}}
	place := &orderv1.PlaceOrder{Customer: "ada", Lines: []*orderv1.Line{line}}
	if _, err := orders.Do(t.Context(), "o-1", place); err != nil {
		t.Fatal(err)
	}

	expectText(t, request(app, "admin", "POST /v1/pipeline/schedules/report/run"), "200 ")
	poll.Until(t, "the status names the read model", func() bool {
		return strings.Contains(request(app, "admin", "GET /v1/pipeline/schedules"), "wait for the read model history")
	})
}

// Projections do not store their checkpoint for records that they skip, so it stays before the end of an idle log.
func TestRunDoesNotWaitForSkippedRecords(t *testing.T) {
	testmode.RequireServers(t)
	client, err := kgo.NewClient(kgo.SeedBrokers(cqrsflowtest.Start(t).Broker), kgo.TransactionalID("aborts"))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()

	if err := client.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "cqrsflow.order.events"}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	if err := client.EndTransaction(t.Context(), kgo.TryAbort); err != nil {
		t.Fatal(err)
	}

	printerWorks.Store(true)
	expectText(t, request(cqrsflowtest.Start(t).App, "admin", "POST /v1/pipeline/schedules/letters/run"), "200 ")
	cqrsflowtest.AwaitSchedule(t, "letters")
}
