package schedule_test

import (
	"context"
	"log"
	"log/slog"
	"time"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers/schedule"
	"github.com/cqrsflow/cqrsflow/examples/shop"
)

// A report is due at seven o'clock on each working day.
func Example() {
	report := func(ctx context.Context, _ *cqrsflow.App, period time.Time) error {
		slog.InfoContext(ctx, "the report is due", "day", period.Format(time.DateOnly))
		return nil
	}
	daily := schedule.Part(schedule.Spec{Name: "report", Cron: "0 7 * * MON-FRI", Zone: "America/Chicago", Run: report})

	if _, err := cqrsflow.New(cqrsflow.Config{}, append(shop.Parts(), daily)...); err != nil {
		log.Fatal(err)
	}
}
