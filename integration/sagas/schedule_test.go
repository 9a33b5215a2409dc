//go:build integration || full

package sagas_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers/schedule"
	"github.com/cqrsflow/cqrsflow/cqrsflowtest"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/testkit/lending"
	lendingv1 "github.com/cqrsflow/cqrsflow/internal/testkit/lending/v1"
)

// calls contains the periods for which each job has been called.
var calls = struct {
	sync.Mutex
	periods map[string][]time.Time
}{periods: map[string][]time.Time{}}

// noteCall records a call, and returns how often the job has been called for the period.
func noteCall(job string, period time.Time) (count int) {
	calls.Lock()
	defer calls.Unlock()
	calls.periods[job] = append(calls.periods[job], period)
	for _, earlier := range calls.periods[job] {
		if earlier.Equal(period) {
			count++
		}
	}

	return count
}

// takeCalls returns the periods of a job's calls, and forgets them.
func takeCalls(job string) []time.Time {
	calls.Lock()
	defer calls.Unlock()
	periods := calls.periods[job]
	delete(calls.periods, job)
	return periods
}

func schedules() []cqrsflow.Part {
	cleanUp := func(_ context.Context, _ *cqrsflow.App, period time.Time) error {
		noteCall("cleanup", period)
		return nil
	}
	return []cqrsflow.Part{
		schedule.Part(schedule.Spec{Name: "interest", Cron: "@monthly", Zone: "UTC", Run: payInterest}),
		schedule.Part(schedule.Spec{Name: "cleanup", Cron: "@monthly", Zone: "UTC", Run: cleanUp, OnlyLatest: true}),
	}
}

// payInterest skips a rejection. Its first call for each period fails after a command that the second does not repeat.
func payInterest(ctx context.Context, app *cqrsflow.App, period time.Time) error {
	accounts, err := cqrsflow.Client(app, lending.Accounts)
	if err != nil {
		return err
	}

	ctx = principal.WithTenant(ctx, "interest")
	count := noteCall("interest", period)
	for _, id := range []event.StreamID{"unknown", "a"} {
		_, err := accounts.Do(ctx, id, &lendingv1.Book{Cents: int64(count)})
		if rejection, ok := errors.AsType[*event.Rejection](err); ok && rejection.Code == "account_unknown" {
			continue
		}
		if err != nil {
			return err
		}
		if count == 1 {
			return errors.New("the job is interrupted")
		}
	}

	return nil
}

func TestMissedPeriodsTakeEffectOnce(t *testing.T) {
	now := cqrsflowtest.Now(t).UTC()
	first := time.Date(now.Year(), now.Month()+1, 1, 0, 0, 0, 0, time.UTC)
	advanceTo(t, first.Add(day))
	takeCalls("cleanup")
	newTenant(t, "interest").send(lending.Accounts, "a", &lendingv1.Open{Iban: "DE-a"})

	advanceTo(t, first.AddDate(0, 3, 1))

	events := eventsOf(t, "interest")
	require.Len(t, events, 4)
	for i, e := range events[1:] {
		assert.Equal(t, first.AddDate(0, i+1, 0), e.Time)
		assert.EqualValues(t, 1, e.Body.(*lendingv1.Booked).Cents)
	}

	assert.Equal(t, []time.Time{first.AddDate(0, 3, 0)}, takeCalls("cleanup"))
}
