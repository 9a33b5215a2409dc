// Command program has a daily job, and a clock that a test sets. They use these files in the folder SCHEDULE_TEST_DIR:
//
//   - offset contains the difference between the clock and the real time.
//   - While hold exists, the job stops after half of the accounts, and writes the ID of its process to the file held.
package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/cli"
	"github.com/cqrsflow/cqrsflow/consumers/schedule"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/process"
	"github.com/cqrsflow/cqrsflow/internal/testkit/lending"
	lendingv1 "github.com/cqrsflow/cqrsflow/internal/testkit/lending/v1"
)

const accountCount = 10

func main() {
	clock := program.FeaturePart(program.Feature{Name: "clock", Override: func(host *process.Host) error {
		host.Clock.Shift = shift
		return nil
	}})
	daily := schedule.Part(schedule.Spec{Name: "interest", Cron: "30 2 * * *", Zone: "Europe/Berlin", Run: payInterest})
	cli.Main(append(lending.Parts(), clock, daily)...)
}

func path(name string) string { return filepath.Join(os.Getenv("SCHEDULE_TEST_DIR"), name) }

func shift(t time.Time) time.Time {
	text, err := os.ReadFile(path("offset"))
	if err != nil {
		panic(err)
	}

	offset, err := time.ParseDuration(string(text))
	if err != nil {
		panic(err)
	}

	return t.Add(offset)
}

func payInterest(ctx context.Context, app *cqrsflow.App, _ time.Time) error {
	accounts, err := cqrsflow.Client(app, lending.Accounts)
	if err != nil {
		return err
	}

	for i := range accountCount {
		if _, err := os.Stat(path("hold")); err == nil && i == accountCount/2 {
			if err := os.WriteFile(path("held"), []byte(strconv.Itoa(os.Getpid())), 0o600); err != nil {
				return err
			}

			<-ctx.Done()
		}

		if _, err := accounts.Do(ctx, event.StreamID(fmt.Sprint("a", i)), &lendingv1.Book{Cents: 1}); err != nil {
			return err
		}
	}

	return nil
}
