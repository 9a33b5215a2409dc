package cqrsflowtest_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/schedule"
	"github.com/cqrsflow/cqrsflow/consumers/subscriber"
	"github.com/cqrsflow/cqrsflow/cqrsflowtest"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/testkit/freight"
	freightv1 "github.com/cqrsflow/cqrsflow/internal/testkit/freight/v1"
	"github.com/cqrsflow/cqrsflow/internal/testkit/lending"
	lendingv1 "github.com/cqrsflow/cqrsflow/internal/testkit/lending/v1"
)

var fifth = time.Date(1994, time.January, 5, 0, 0, 0, 0, time.UTC)

// newBank returns a bank whose account "a" has 250 cents. Neither its subscriber nor its job may be called.
func newBank(t testing.TB, more ...cqrsflow.Part) *cqrsflowtest.Memory {
	letters := subscriber.Spec{Name: "letters", BeginAt: consumers.End, On: []subscriber.Handler{
		subscriber.On(func(context.Context, *event.Recorded, *lendingv1.Reminded) error { panic("called") }),
	}}
	parts := append(lending.Parts(), subscriber.Part(letters))
	bank := cqrsflowtest.InMemory(t, fifth, append(parts, more...)...)
	bank.Send(lending.Accounts, "a", &lendingv1.Open{Iban: "DE-a"})
	bank.Send(lending.Accounts, "a", &lendingv1.Book{Cents: 250})
	return bank
}

// describe returns the date and the short type of each event.
func describe(events []*event.Recorded) (lines []string) {
	for _, e := range events {
		lines = append(lines, e.Time.Format(time.DateOnly)+" "+strings.TrimPrefix(e.Type, "lending.v1."))
	}

	return lines
}

func codeOf(err error) string {
	if rejection, isRejection := errors.AsType[*event.Rejection](err); isRejection {
		return rejection.Code
	}

	return fmt.Sprint("no rejection: ", err)
}

func TestMemoryRunsSagasAndDeadlinesOnTime(t *testing.T) {
	t.Parallel()
	bank := newBank(t)
	bank.Send(lending.Loans, "l", &lendingv1.Grant{Account: "a", Instalment: 100, Months: 3})

	bank.AdvanceTo(fifth.AddDate(0, 1, 0).Add(-time.Microsecond))
	assert.EqualValues(t, 250, bank.State(lending.Accounts, "a").Cents)
	bank.Advance(time.Microsecond)
	assert.EqualValues(t, 150, bank.State(lending.Accounts, "a").Cents)

	bank.AdvanceTo(fifth.AddDate(1, 0, 0))
	assert.Equal(t, []string{
		"1994-01-05 Granted", "1994-02-05 InstalmentDue", "1994-03-05 InstalmentDue", "1994-04-05 InstalmentDue",
		"1994-04-05 ArrearsAdded", "1994-04-15 Reminded",
	}, describe(bank.Events(lending.Loans, "l")))
	assert.Equal(t, []string{"1994-04-15 Reminded"}, describe(bank.Delivered("letters")))
	assert.Equal(t, fifth.AddDate(1, 0, 0), bank.Now())
}

func TestMemoryCatchesUpWithDeadlinesInThePast(t *testing.T) {
	t.Parallel()
	bank := newBank(t)
	granted := cqrsflowtest.EffectiveAt(time.Date(1993, time.July, 20, 0, 0, 0, 0, time.UTC))
	bank.Send(lending.Loans, "l", &lendingv1.Grant{Account: "a", Instalment: 200, Months: 2}, granted)

	assert.Equal(t, []string{
		"1993-07-20 Granted", "1993-08-20 InstalmentDue", "1993-09-20 InstalmentDue", "1993-09-20 ArrearsAdded",
		"1994-01-05 Reminded",
	}, describe(bank.Events(lending.Loans, "l")), "only the reminder has the time at which it fires")
}

func TestMemoryRefusesWhatTheProcessorRefuses(t *testing.T) {
	t.Parallel()
	bank := newBank(t)
	bank.Send(lending.Accounts, "gone", &lendingv1.Open{Iban: "DE-gone"})
	bank.Send(lending.Accounts, "gone", &lendingv1.Close{})
	before := bank.AllEvents()

	for _, refused := range []struct {
		id      event.StreamID
		command proto.Message
		code    string
	}{
		{"b", &lendingv1.Open{}, "invalid_command"},
		{"b", &lendingv1.Open{Iban: "a\x00b"}, "invalid_command"},
		{"b b", &lendingv1.Open{Iban: "DE-b"}, "invalid_command"},
		{"b", &lendingv1.Open{Iban: "DE-a"}, "not_unique"},
		{"b", &lendingv1.Review{}, "unknown_command"},
		{"a", &lendingv1.Transfer{To: "b", Cents: 1}, "account_unknown"},
		{"gone", &lendingv1.Open{Iban: "DE-new"}, "stream_deleted"},
	} {
		assert.Equal(t, refused.code, codeOf(bank.Try(lending.Accounts, refused.id, refused.command)), refused)
	}

	assert.Equal(t, before, bank.AllEvents())
	bank.Send(lending.Accounts, "b", &lendingv1.Open{Iban: "DE-gone"}, cqrsflowtest.ByUser("bea"))
	assert.Equal(t, "user:bea", bank.Events(lending.Accounts, "b")[0].Principal)
	assert.Equal(t, []event.StreamID{"a", "b"}, slices.Sorted(maps.Keys(maps.Collect(bank.States(lending.Accounts)))))
}

func TestMemoryKeepsTenantsApart(t *testing.T) {
	t.Parallel()
	bank := cqrsflowtest.InMemory(t, fifth, append(lending.Parts(), cqrsflow.Tenants())...)
	for _, id := range []event.StreamID{"acme/a", "beta/a"} {
		bank.Send(lending.Accounts, id, &lendingv1.Open{Iban: "DE-a"})
		bank.Send(lending.Accounts, id, &lendingv1.Book{Cents: 250})
	}

	bank.Send(lending.Loans, "beta/l", &lendingv1.Grant{Account: "a", Instalment: 100, Months: 1})
	bank.AdvanceTo(fifth.AddDate(1, 0, 0))

	balances := map[event.StreamID]int64{}
	for id, account := range bank.States(lending.Accounts) {
		balances[id] = account.Cents
	}

	assert.Equal(t, map[event.StreamID]int64{"acme/a": 250, "beta/a": 150}, balances)
}

func TestMemoryShowsDeadJobs(t *testing.T) {
	t.Parallel()
	bank := newBank(t)
	bank.Send(lending.Accounts, "a", &lendingv1.Collect{Loan: "unknown", Cents: 999})
	bank.Send(lending.Accounts, "a", &lendingv1.Relay{Hops: lending.MaxReactions})
	bank.Send(lending.Accounts, "a", &lendingv1.Relay{Hops: lending.MaxReactions + 1})
	bank.Send(lending.Loans, "l", &lendingv1.Grant{Instalment: 100, Months: 2})
	bank.AdvanceTo(fifth.AddDate(1, 0, 0))

	jobs := bank.DeadJobs()
	require.Len(t, jobs, 4)
	assert.Equal(t, "loan_unknown", codeOf(jobs[0].Err))
	assert.ErrorContains(t, jobs[1].Err, "raise MaxReactions")
	assert.Contains(t, jobs[2].String(), "saga, for loan/l: lending.v1.InstalmentDue: it caused a lending.v1.Collect")
	assert.ErrorContains(t, jobs[3].Err, "an earlier event of the stream is a dead job")
}

type reviewFunc = func(decider.CommandInfo, *lendingv1.Loan) (decider.Events, error)

// loansWith returns an application whose loans have another handler for their monthly deadline.
func loansWith(t testing.TB, review reviewFunc) *cqrsflowtest.Memory {
	loans := lending.Loans.With(decider.Handle(
		func(c decider.CommandInfo, s *lendingv1.Loan, _ *lendingv1.Review) (decider.Events, error) {
			return review(c, s)
		}))
	bank := cqrsflowtest.InMemory(t, fifth, cqrsflow.Aggregate(loans, cqrsflow.List(),
		cqrsflow.Deadline("next_review", &lendingv1.Review{}, cqrsflow.DueTime)))
	bank.Send(loans, "l", &lendingv1.Grant{Months: 1})
	bank.AdvanceTo(fifth.AddDate(0, 2, 0))
	return bank
}

func TestMemoryShowsDeadlinesThatStayDue(t *testing.T) {
	t.Parallel()
	for want, review := range map[string]reviewFunc{
		"it has no events": func(decider.CommandInfo, *lendingv1.Loan) (decider.Events, error) { return nil, nil },
		"panicked":         func(decider.CommandInfo, *lendingv1.Loan) (decider.Events, error) { panic("a bug") },
		"deadline_unchanged": func(_ decider.CommandInfo, s *lendingv1.Loan) (decider.Events, error) {
			return decider.Events{&lendingv1.InstalmentDue{NextReview: s.NextReview}}, nil
		},
		"encode an event": func(decider.CommandInfo, *lendingv1.Loan) (decider.Events, error) {
			return decider.Events{&lendingv1.InstalmentDue{NextReview: &timestamppb.Timestamp{Seconds: 1 << 50}}}, nil
		},
	} {
		bank := loansWith(t, review)
		jobs := bank.DeadJobs()
		require.Len(t, jobs, 1, want)
		assert.Contains(t, jobs[0].String(), "loan.nextReview, for loan/l: ")
		assert.ErrorContains(t, jobs[0].Err, want)
		assert.Len(t, bank.AllEvents(), 1, want)
	}
}

func TestMemoryTriesADeadlineAgainAfterAMoveOfTheClock(t *testing.T) {
	t.Parallel()
	bank := loansWith(t, func(c decider.CommandInfo, _ *lendingv1.Loan) (decider.Events, error) {
		if c.RecordedTime.Month() != time.March {
			return nil, event.Reject("too_early", "wait until March")
		}

		return decider.Events{&lendingv1.InstalmentDue{}}, nil
	})

	assert.Equal(t, []string{"1994-01-05 Granted", "1994-02-05 InstalmentDue"}, describe(bank.AllEvents()))
}

func TestMemoryCallsNoPrepareFunction(t *testing.T) {
	t.Parallel()
	quote := func(context.Context, event.StreamID, *freightv1.Book) error { panic("called") }
	depot := cqrsflowtest.InMemory(t, fifth, freight.Parts(quote)...)
	depot.Send(freight.Aggregate, "p", &freightv1.Book{Zone: "a", PriceCents: 5, Due: timestamppb.New(fifth)})

	jobs := depot.DeadJobs()
	require.Len(t, jobs, 1)
	assert.ErrorContains(t, jobs[0].Err, "prepared fields")
}

func TestMemoryCallsStubsOnTime(t *testing.T) {
	t.Parallel()
	run := func(context.Context, *cqrsflow.App, time.Time) error { panic("called") }
	bank := newBank(t,
		schedule.Part(schedule.Spec{Name: "interest", Cron: "0 0 L * *", Zone: "Asia/Tokyo", Run: run}),
		schedule.Part(schedule.Spec{Name: "report", Cron: "@weekly", Zone: "UTC", Run: run}))
	bank.StubJob("interest", func(period time.Time) {
		assert.True(t, period.Equal(bank.Now()))
		for id := range bank.States(lending.Accounts) {
			bank.Send(lending.Accounts, id, &lendingv1.Book{Cents: 1})
		}
	})
	bank.Stub("letters", func(*event.Recorded, *lendingv1.Reminded) { t.Error("the stub has been replaced") })
	bank.Stub("letters", func(*event.Recorded, *lendingv1.Reminded) {
		for range 2 {
			bank.Send(lending.Accounts, "a", &lendingv1.Book{Cents: 1000}, cqrsflowtest.WithIdempotencyKey("payment"))
		}
	})

	bank.Send(lending.Loans, "l", &lendingv1.Grant{Account: "a", Instalment: 300, Months: 2})
	bank.AdvanceTo(fifth.AddDate(0, 2, 0))

	assert.Equal(t, []string{
		"1994-01-30 Booked", "1994-02-05 Bounced", "1994-02-15 Booked", "1994-02-27 Booked", "1994-03-05 Booked",
	}, describe(bank.Events(lending.Accounts, "a")[2:]))
	assert.Equal(t, "[1994-01-31 00:00:00 +0900 JST 1994-02-28 00:00:00 +0900 JST]",
		fmt.Sprint(bank.Periods("interest")))
	assert.Len(t, bank.Periods("report"), 8)
}

// failures records how a test fails.
type failures struct {
	testing.TB
	messages []string
	cleanups []func()
}

func (f *failures) Cleanup(cleanup func()) { f.cleanups = append(f.cleanups, cleanup) }

func (f *failures) Errorf(format string, args ...any) {
	f.messages = append(f.messages, fmt.Sprintf(format, args...))
}

func (f *failures) Fatal(args ...any) { f.Fatalf("%s", fmt.Sprint(args...)) }

func (f *failures) Fatalf(format string, args ...any) {
	f.Errorf(format, args...)
	runtime.Goexit()
}

func TestMemoryFailsTheTest(t *testing.T) {
	t.Parallel()
	bounce := &lendingv1.Collect{Loan: "unknown", Cents: 999}
	for want, test := range map[string]func(*cqrsflowtest.Memory){
		"ends with dead jobs (1)": func(bank *cqrsflowtest.Memory) {
			bank.Send(lending.Accounts, "a", bounce)
			bank.DeadJobs()
			bank.Send(lending.Accounts, "a", bounce)
		},
		"Book of account/a: low_balance": func(bank *cqrsflowtest.Memory) {
			bank.Send(lending.Accounts, "a", &lendingv1.Book{Cents: -999})
		},
		"a stub cannot move the time": func(bank *cqrsflowtest.Memory) {
			bank.Stub("letters", func(*event.Recorded, *lendingv1.Reminded) { bank.Advance(time.Hour) })
			bank.Send(lending.Loans, "l", &lendingv1.Remind{})
		},
		"this call of letters has already sent a command to the stream": func(bank *cqrsflowtest.Memory) {
			bank.Stub("letters", func(*event.Recorded, *lendingv1.Reminded) {
				bank.Send(lending.Accounts, "a", &lendingv1.Book{Cents: 1})
				bank.Send(lending.Accounts, "a", &lendingv1.Book{Cents: 2})
			})
			bank.Send(lending.Loans, "l", &lendingv1.Remind{})
		},
		"letters has no handler for lending.v1.Booked": func(bank *cqrsflowtest.Memory) {
			bank.Stub("letters", func(*event.Recorded, *lendingv1.Booked) {})
		},
		"there is no account b":           func(bank *cqrsflowtest.Memory) { bank.State(lending.Accounts, "b") },
		"as TENANT/ID":                    func(bank *cqrsflowtest.Memory) { bank.State(lending.Accounts, "acme/a") },
		"no aggregate type parcel":        func(bank *cqrsflowtest.Memory) { bank.State(freight.Aggregate, "p") },
		"cannot move the time back":       func(bank *cqrsflowtest.Memory) { bank.Advance(-1) },
		`"letter"; they have ["letters"]`: func(bank *cqrsflowtest.Memory) { bank.Delivered("letter") },
		`no schedule "letters"`:           func(bank *cqrsflowtest.Memory) { bank.Periods("letters") },
	} {
		failed := &failures{TB: t}
		var running sync.WaitGroup
		running.Go(func() { test(newBank(failed)) })
		running.Wait()
		failed.cleanups[0]()

		require.Len(t, failed.messages, 1, want)
		assert.Contains(t, failed.messages[0], want)
	}
}

// BenchmarkTenYearsInMemory is a whole test of a saga with a monthly deadline.
func BenchmarkTenYearsInMemory(b *testing.B) {
	for b.Loop() {
		bank := newBank(b)
		bank.Send(lending.Loans, "l", &lendingv1.Grant{Account: "a", Instalment: 100, Months: 120})
		bank.AdvanceTo(fifth.AddDate(10, 1, 0))
		require.Len(b, bank.Delivered("letters"), 118)
	}
}
