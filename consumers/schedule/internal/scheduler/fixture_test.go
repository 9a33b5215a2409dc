//go:build integration || full

package scheduler

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/cqrsflow/cqrsflow/consumers/schedule/internal/calendar"
	"github.com/cqrsflow/cqrsflow/internal/base/clock"
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgschema"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

func TestMain(m *testing.M) { pgtest.Main(m) }

// testTiming is fast, except for the lease, which must not expire by accident on a busy machine.
var testTiming = timing{
	poll:      5 * time.Millisecond,
	statement: 20 * time.Second,
	lease:     time.Minute,
	renew:     20 * time.Millisecond,
	margin:    time.Second,
	stopGrace: 10 * time.Millisecond,
	minRetry:  time.Minute,
	maxRetry:  time.Minute,
}

// system is a database and a clock, which several processes share. The clock moves only when a test sets it.
type system struct {
	t       *testing.T
	url     string
	now     atomic.Pointer[time.Time]
	journal memoryJournal
	// The following fields configure the processes that are started afterwards.
	cron       string
	awaitInput func(context.Context) error
	timeout    time.Duration
	timing     timing
	// skew is how far the clock of the process is ahead of the clock of the database.
	skew time.Duration

	mu sync.Mutex
	// runs contains the occurrences of all runs that have begun, in order.
	runs    []string
	running int
}

// newSystem returns a system with a schedule for every day at 02:30 in Berlin. The time is noon on 2026-03-27.
func newSystem(t *testing.T) *system {
	t.Helper()
	t.Parallel()
	return newSystemAt(t, pgtest.URL(t))
}

// newSystemAt is like newSystem, but uses the empty database at the URL.
func newSystemAt(t *testing.T, url string) *system {
	t.Helper()
	s := &system{t: t, url: url, cron: "30 2 * * *", timeout: time.Hour, timing: testTiming}
	s.awaitInput = succeed
	s.setTime("2026-03-27T12:00:00Z")
	if err := Migrate(t.Context(), pgschema.Database{URL: s.url}, pgschema.Names{}); err != nil {
		t.Fatal(err)
	}

	return s
}

func (s *system) setTime(text string) {
	s.t.Helper()
	now, err := time.Parse(time.RFC3339, text)
	if err != nil {
		s.t.Fatal(err)
	}

	s.now.Store(&now)
}

// clock returns a clock that shows the system's time for the database, and that time plus s.skew for the process.
func (s *system) clock() clock.Clock {
	skew := s.skew
	return clock.Clock{
		Local: func() time.Time { return time.Time{} }, // tells Shift that the time is not the database's
		Shift: func(reading time.Time) time.Time {
			if reading.IsZero() {
				return s.now.Load().Add(skew)
			}

			return *s.now.Load()
		},
	}
}

// process is a Scheduler that runs the schedule "job".
type process struct {
	*Scheduler
	t    *testing.T
	stop func()
}

func succeed(context.Context) error { return nil }

// start starts a process. The test fails if work is ever called while another call has not returned.
func (s *system) start(owner string, work func(context.Context) error) *process {
	s.t.Helper()
	pool, err := pgxpool.New(s.t.Context(), s.url+"&pool_max_conns=1")
	if err != nil {
		s.t.Fatal(err)
	}

	s.t.Cleanup(pool.Close)
	occurrences, err := calendar.Parse(s.cron, "Europe/Berlin")
	if err != nil {
		s.t.Fatal(err)
	}

	job := Job{Name: "job", Calendar: occurrences, AwaitInput: s.awaitInput, Timeout: s.timeout}
	job.Run = func(ctx context.Context, at time.Time) error {
		defer s.begin(at)()
		return work(ctx)
	}
	scheduler, err := New(s.t.Context(), Config{
		Jobs:    []Job{job},
		Pool:    pool,
		Journal: &s.journal,
		Owner:   owner,
		Clock:   s.clock(),
		Logger:  slog.New(slog.DiscardHandler),
	})
	if err != nil {
		s.t.Fatal(err)
	}

	scheduler.timing = s.timing
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { scheduler.Run(ctx, job) })
	stop := func() {
		cancel()
		running.Wait()
	}
	s.t.Cleanup(stop)
	return &process{Scheduler: scheduler, t: s.t, stop: stop}
}

// begin records the beginning of a run, and returns the function that records its end.
func (s *system) begin(at time.Time) (end func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.runs = append(s.runs, at.Format("01-02 15:04"))
	s.running++
	if s.running > 1 {
		s.t.Errorf("the run for %v overlaps with another run", at)
	}

	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.running--
	}
}

func (s *system) begun() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.runs)
}

// awaitRuns waits until count runs have begun.
func (s *system) awaitRuns(count int) {
	s.t.Helper()
	poll.Until(s.t, "the run begins", func() bool { return len(s.begun()) >= count })
}

// expectRuns waits until nothing is due, and checks all runs so far.
func (s *system) expectRuns(p *process, want ...string) {
	s.t.Helper()
	p.await(func(status ScheduleStatus) bool { return status.State == "idle" })
	if got := s.begun(); !slices.Equal(got, want) {
		s.t.Errorf("got the runs %q, want %q", got, want)
	}
}

// await returns the first status for which done is true.
func (p *process) await(done func(ScheduleStatus) bool) ScheduleStatus {
	p.t.Helper()
	var status ScheduleStatus
	poll.Until(p.t, "the expected status", func() bool {
		all, err := p.List(p.t.Context())
		if err != nil {
			p.t.Fatal(err)
		}

		status = all[0]
		return done(status)
	})
	return status
}

func isFailing(status ScheduleStatus) bool { return status.State == "failing" }

// awaitDatabaseTime waits until the database's clock has advanced by d.
func (p *process) awaitDatabaseTime(d time.Duration) {
	p.t.Helper()
	var first time.Time
	poll.Until(p.t, "the time has passed", func() bool {
		current, err := p.store.load(p.t.Context(), "job")
		if err != nil {
			p.t.Fatal(err)
		}

		if first.IsZero() {
			first = current.readAt.database
		}

		return current.readAt.database.Sub(first) >= d
	})
}
