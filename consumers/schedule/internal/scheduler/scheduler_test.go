//go:build integration || full

package scheduler

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/consumers/schedule/internal/calendar"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

func TestProcessesRunEachOccurrenceOnceAndInOrder(t *testing.T) {
	s := newSystem(t)
	s.start("a", succeed)
	s.start("b", succeed)
	last := s.start("c", succeed)
	s.expectRuns(last)

	// The 220 days include both changes of daylight saving time.
	s.setTime("2026-11-02T12:00:00Z")
	var want []string
	for day := range 220 {
		want = append(want, time.Date(2026, time.March, 28+day, 2, 30, 0, 0, time.UTC).Format("01-02 15:04"))
	}

	want[1] = "03-29 03:30"
	s.expectRuns(last, want...)
}

func TestDowntimeIsCaughtUp(t *testing.T) {
	s := newSystem(t)
	s.start("a", succeed).stop()
	s.setTime("2026-03-30T12:00:00Z")

	s.start("b", succeed)
	s.expectRuns(s.start("c", succeed), "03-28 02:30", "03-29 03:30", "03-30 02:30")
}

func TestRunOutlastsItsLeaseAndThePeriod(t *testing.T) {
	s := newSystem(t)
	s.timing.lease = 3 * time.Second
	release := make(chan struct{})
	work := func(ctx context.Context) error {
		select {
		case <-release:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	s.start("a", work)
	other := s.start("b", work)
	s.setTime("2026-03-29T12:00:00Z")
	s.awaitRuns(1)

	other.awaitDatabaseTime(s.timing.lease + time.Second)
	close(release)
	s.expectRuns(other, "03-28 02:30", "03-29 03:30")
}

func TestRunIsCanceledBeforeAnotherProcessTakesOver(t *testing.T) {
	s := newSystem(t)
	s.timing.lease = 4 * time.Second
	s.timing.margin = 2 * time.Second
	cause := make(chan error, 1)
	cutOff := s.start("a", func(ctx context.Context) error {
		<-ctx.Done()
		cause <- context.Cause(ctx)
		return ctx.Err()
	})
	s.setTime("2026-03-28T12:00:00Z")
	s.awaitRuns(1)

	// Without its only connection, the renewals of the process hang, as in a network partition.
	conn, err := cutOff.cfg.Pool.Acquire(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Release()

	s.expectRuns(s.start("b", succeed), "03-28 02:30", "03-28 02:30")
	if got := <-cause; !errors.Is(got, errLeaseLost) {
		t.Errorf("got the cause %v, want %v", got, errLeaseLost)
	}
}

func TestRunThatEndsItsProcessesIsRepeatedAfterAPause(t *testing.T) {
	daily, err := calendar.Parse("@daily", "UTC")
	if err != nil {
		t.Fatal(err)
	}

	now := time.Date(2026, time.March, 28, 12, 0, 0, 0, time.UTC)
	current := state{doneUntil: now.AddDate(0, 0, -1)}
	// No lease is renewed or released, as if each process were killed during its run.
	for minute, wantAttempts := range []int{1, 2, 2, 2, 3} {
		at := now.Add(time.Duration(minute) * time.Minute)
		offered := lease{token: "token", until: at.Add(time.Second)}
		current.poll(daily, clocks{app: at, database: at}, offered, func(int) time.Duration { return 2 * time.Minute })
		if current.attempts != wantAttempts {
			t.Fatalf("minute %d: got %d attempts, want %d", minute, current.attempts, wantAttempts)
		}
	}
}

func TestFormerOwnerCannotChangeTheRow(t *testing.T) {
	current := state{lease: lease{token: "new"}}
	if err := current.renew("old", time.Now()); !errors.Is(err, errLeaseLost) {
		t.Errorf("renew: got %v, want %v", err, errLeaseLost)
	}

	if err := current.finish("old", nil, time.Time{}); !errors.Is(err, errLeaseLost) {
		t.Errorf("finish: got %v, want %v", err, errLeaseLost)
	}
}

func TestStoppingProcessHandsOverAtOnce(t *testing.T) {
	s := newSystem(t)
	first := s.start("a", func(ctx context.Context) error {
		<-ctx.Done()
		return ctx.Err()
	})
	s.setTime("2026-03-28T12:00:00Z")
	s.awaitRuns(1)

	first.stop()
	if status := first.await(func(ScheduleStatus) bool { return true }); status.State != "due" || status.Error != "" {
		t.Errorf("got %+v, want a due occurrence without an error", status)
	}

	s.expectRuns(s.start("b", succeed), "03-28 02:30", "03-28 02:30")
}

func TestFailedRunIsRepeated(t *testing.T) {
	for name, tc := range map[string]struct {
		fail func(context.Context) error
		want string
	}{
		"error":       {func(context.Context) error { return errors.New("no paper") }, "no paper"},
		"panic":       {func(context.Context) error { panic("no ink") }, "panicked: no ink"},
		"binary text": {func(context.Context) error { return errors.New(strings.Repeat("\x00\xff", 900)) }, "…"},
		"timeout": {func(ctx context.Context) error {
			<-ctx.Done()
			return nil // an interrupted run has not succeeded, whatever it returns
		}, "exceeded its timeout"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSystem(t)
			s.timeout = 2 * time.Second
			var failed atomic.Bool
			p := s.start("a", func(ctx context.Context) error {
				if failed.Swap(true) {
					return nil
				}

				return tc.fail(ctx)
			})
			s.setTime("2026-03-29T12:00:00Z")
			if err := p.Await(t.Context(), "job"); err == nil || !strings.Contains(err.Error(), tc.want) {
				t.Errorf("got %v, want an error with %q", err, tc.want)
			}

			p.awaitDatabaseTime(10 * s.timing.poll)
			if got := s.begun(); len(got) != 1 {
				t.Errorf("got the runs %q during the pause, want only the first", got)
			}

			s.setTime("2026-03-29T12:01:00Z")
			s.expectRuns(p, "03-28 02:30", "03-28 02:30", "03-29 03:30")
		})
	}
}

func TestRunThatIgnoresItsTimeoutIsReportedAndKeepsItsLease(t *testing.T) {
	s := newSystem(t)
	s.timeout = time.Millisecond
	release := make(chan struct{})
	s.start("deaf", func(context.Context) error {
		<-release
		return nil
	})
	s.setTime("2026-03-28T12:00:00Z")
	s.awaitRuns(1)

	other := s.start("b", succeed)
	status := other.await(func(status ScheduleStatus) bool { return status.Error != "" })
	if status.State != "running" || !strings.Contains(status.Error, "restart the process deaf") {
		t.Errorf("got %+v, want a running schedule whose error names the process", status)
	}

	close(release)
	other.await(isFailing)
}

func TestTimeoutBeginsAfterTheWaitForInput(t *testing.T) {
	s := newSystem(t)
	var waitEnded time.Time
	s.awaitInput = func(context.Context) error {
		waitEnded = time.Now()
		return nil
	}

	granted := make(chan time.Duration, 1)
	s.start("a", func(ctx context.Context) error {
		deadline, _ := ctx.Deadline()
		granted <- deadline.Sub(waitEnded)
		return nil
	})
	s.setTime("2026-03-28T12:00:00Z")
	s.awaitRuns(1)

	if got := <-granted; got < s.timeout {
		t.Errorf("the run had %v after the wait, want its whole timeout of %v", got, s.timeout)
	}
}

// A crash may have lost rows that the run has waited for, so the run's success does not count.
func TestRunIsRepeatedAfterACrashOfTheDatabase(t *testing.T) {
	t.Parallel()
	s := newSystemAt(t, pgtest.OwnServer(t))
	s.timing.minRetry, s.timing.maxRetry = 0, 0 // the clock does not move
	recovered := make(chan struct{})
	p := s.start("a", func(ctx context.Context) error {
		select {
		case <-recovered:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	})
	s.setTime("2026-03-28T12:00:00Z")
	s.awaitRuns(1)

	if _, err := p.cfg.Pool.Exec(t.Context(), "CHECKPOINT"); err != nil { // the lease must survive
		t.Fatal(err)
	}

	pgtest.Crash(t, s.url)
	p.cfg.Pool.Reset()
	close(recovered)

	s.expectRuns(p, "03-28 02:30", "03-28 02:30")
}

func TestChangedExpressionAppliesFromItsDeployment(t *testing.T) {
	s := newSystem(t)
	s.cron = "@yearly"
	old := s.start("old", succeed)
	s.setTime("2026-08-01T10:10:00Z")
	poll.Until(t, "the idle schedule has followed the clock", func() bool {
		current, err := old.store.load(t.Context(), "job")
		return err == nil && current.doneUntil.Month() == time.August
	})
	old.stop()

	s.cron = "@hourly"
	s.setTime("2026-08-01T11:10:00Z")
	s.expectRuns(s.start("new", succeed), "08-01 13:00")
}

func TestOperators(t *testing.T) {
	isConflict := func(err error) bool { return errors.As(err, new(*ConflictError)) }
	mustSucceed := func(t *testing.T) func(ScheduleStatus, error) {
		return func(_ ScheduleStatus, err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
	}
	fail := func(context.Context) error { return errors.New("no paper") }

	t.Run("run now adds an occurrence", func(t *testing.T) {
		s := newSystem(t)
		p := s.start("a", succeed)
		mustSucceed(t)(p.RunNow(t.Context(), "job"))
		s.setTime("2026-03-28T12:00:00Z")
		s.expectRuns(p, "03-27 13:00", "03-28 02:30")
	})

	t.Run("run now repeats a failing occurrence, and skip gives it up", func(t *testing.T) {
		s := newSystem(t)
		p := s.start("a", fail)
		s.setTime("2026-03-28T12:00:00Z")
		p.await(isFailing)
		mustSucceed(t)(p.RunNow(t.Context(), "job"))
		p.await(isFailing)

		mustSucceed(t)(p.Skip(t.Context(), "job", time.Time{}))
		s.expectRuns(p, "03-28 02:30", "03-28 02:30")
		if _, err := p.Skip(t.Context(), "job", time.Time{}); !isConflict(err) {
			t.Errorf("a second skip: got %v, want a conflict", err)
		}
	})

	t.Run("a future occurrence is skipped by its time", func(t *testing.T) {
		s := newSystem(t)
		p := s.start("a", succeed)
		next := time.Date(2026, time.March, 28, 1, 30, 0, 0, time.UTC)
		mustSucceed(t)(p.Skip(t.Context(), "job", next))
		if _, err := p.Skip(t.Context(), "job", next); !isConflict(err) {
			t.Errorf("a second skip: got %v, want a conflict", err)
		}

		s.setTime("2026-03-29T12:00:00Z")
		s.expectRuns(p, "03-29 03:30")
	})

	t.Run("a running occurrence can only be skipped", func(t *testing.T) {
		s := newSystem(t)
		p := s.start("a", func(ctx context.Context) error {
			<-ctx.Done()
			return ctx.Err()
		})
		s.setTime("2026-03-28T12:00:00Z")
		s.awaitRuns(1)
		if _, err := p.RunNow(t.Context(), "job"); !isConflict(err) {
			t.Errorf("run now: got %v, want a conflict", err)
		}

		if _, err := p.Reset(t.Context(), "job"); !isConflict(err) {
			t.Errorf("reset: got %v, want a conflict", err)
		}

		mustSucceed(t)(p.Skip(t.Context(), "job", time.Time{}))
		s.expectRuns(p, "03-28 02:30")
	})

	t.Run("reset gives up all due occurrences", func(t *testing.T) {
		s := newSystem(t)
		p := s.start("a", fail)
		s.setTime("2026-04-28T12:00:00Z")
		p.await(isFailing)
		mustSucceed(t)(p.Reset(t.Context(), "job"))
		s.expectRuns(p, "03-28 02:30")
	})

	t.Run("a removed schedule is listed until it is reset", func(t *testing.T) {
		s := newSystem(t)
		p := s.start("a", succeed)
		if _, err := p.store.load(t.Context(), "former"); err != nil {
			t.Fatal(err)
		}

		p.await(func(status ScheduleStatus) bool { return status.Name == "former" && status.State == "removed" })
		mustSucceed(t)(p.Reset(t.Context(), "former"))
		if _, err := p.Reset(t.Context(), "former"); !errors.Is(err, event.ErrNotFound) {
			t.Errorf("a second reset: got %v, want ErrNotFound", err)
		}
	})
}
