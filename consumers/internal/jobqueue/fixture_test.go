//go:build integration || full

package jobqueue_test

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/consumers/internal/jobqueue"
	"github.com/cqrsflow/cqrsflow/consumers/internal/jobqueue/jobtest"
	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

func TestMain(m *testing.M) { pgtest.Main(m) }

const consumer = "mails"

var migrated pgtest.Template

// fixture is one shard. The test decides how each call ends.
type fixture struct {
	jobtest.Queue
	t   *testing.T
	db  pg.DB
	cfg jobqueue.Config
	// calls receives each call when it begins.
	calls chan call
	// ahead is how far the test has advanced the queue's clock.
	ahead atomic.Int64
}

// call is an attempt in progress.
type call struct {
	jobs.Row
	result chan<- jobs.Result
}

func (c call) succeed() { c.result <- jobs.Result{Verdict: jobs.Succeeded} }

func (c call) fail(verdict jobs.Verdict) { c.result <- jobs.Result{Verdict: verdict, Err: refusal{}} }

// refusal asks for so long a pause that only the test's clock ends it.
type refusal struct{}

func (refusal) Error() string { return "the other system refuses" }

func (refusal) RetryDelay() time.Duration { return time.Hour }

func newFixture(t *testing.T) *fixture {
	t.Helper()
	t.Parallel()
	discard := slog.New(slog.DiscardHandler)
	url := migrated.URL(t, func(url string) error { return postgres.Migrate(t.Context(), postgres.Config{URL: url}) })
	store, err := postgres.Open(t.Context(), postgres.Config{URL: url, Logger: discard})
	require.NoError(t, err)
	t.Cleanup(store.Close)

	f := &fixture{t: t, db: jobqueue.WithIndexScans(store.Pool()), calls: make(chan call, 100)}
	f.Queue = jobtest.New(t, store.Pool(), logtest.New(t, 1, "order").Client(), func(now time.Time) time.Time {
		return now.Add(time.Duration(f.ahead.Load()))
	})
	f.cfg = jobqueue.Config{
		Shard:   jobqueue.PartitionShard(f.db.Names, consumer, "order", 0),
		Policy:  jobqueue.Policy{Concurrency: 8, KeyConcurrency: 8},
		Attempt: f.attempt,
		Transact: func(ctx context.Context, statements *pgx.Batch, _ bool) error {
			return jobqueue.Send(ctx, f.db, statements)
		},
		Log: discard,
	}
	return f
}

func (f *fixture) attempt(ctx context.Context, job *jobs.Row) jobs.Result {
	result := make(chan jobs.Result, 1)
	f.calls <- call{*job, result}
	select {
	case r := <-result:
		return r
	case <-ctx.Done():
		return jobs.Result{Verdict: jobs.Failed, Err: ctx.Err()}
	}
}

// start starts a dispatcher with the current configuration.
func (f *fixture) start() *jobqueue.Dispatcher {
	f.t.Helper()
	dispatcher, err := f.Dispatch(f.t.Context(), f.cfg)
	require.NoError(f.t, err)
	return dispatcher
}

// eventOf returns the job of an event. Its input, such as "a1", has the stream and the offset.
func (f *fixture) eventOf(stream event.StreamKey, offset int64) jobs.Row {
	subject := jobs.Subject{
		Input: fmt.Sprint(string(stream), offset), Source: jobs.SourceEvents, Log: "order", Stream: stream,
		Offset: offset,
	}
	return jobs.EventRow(consumer, subject, f.Now())
}

func (f *fixture) add(rows ...jobs.Row) {
	f.t.Helper()
	var statements pgx.Batch
	f.cfg.Shard.Add(&statements, rows)
	require.NoError(f.t, jobqueue.Send(f.t.Context(), f.db, &statements))
}

// nextCalls waits for some calls, and requires their inputs, in any order.
func (f *fixture) nextCalls(inputs ...string) map[string]call {
	f.t.Helper()
	calls := map[string]call{}
	for range inputs {
		select {
		case c := <-f.calls:
			require.Contains(f.t, inputs, c.Input, "the next call")
			require.NotContains(f.t, calls, c.Input, "the job is called twice")
			calls[c.Input] = c
		case <-time.After(time.Minute):
			f.t.Fatalf("only %d of the calls %v have begun", len(calls), inputs)
		}
	}

	return calls
}

func (f *fixture) nextCall(input string) call {
	f.t.Helper()
	return f.nextCalls(input)[input]
}

// requireNoOtherCall shows that no job is due, by adding one that would be selected last, and waiting until it is done.
func (f *fixture) requireNoOtherCall(d *jobqueue.Dispatcher) {
	f.t.Helper()
	const lastOffset = 1000
	before := f.counts()
	f.add(f.eventOf("last", lastOffset))
	d.Wake()
	f.nextCall("last1000").succeed()
	f.awaitCounts(before)
	require.Empty(f.t, f.calls)
}

func (f *fixture) counts() jobs.Counts {
	f.t.Helper()
	summary, err := f.Summary(f.t.Context(), consumer)
	require.NoError(f.t, err)
	return summary.Counts
}

func (f *fixture) awaitCounts(want jobs.Counts) {
	f.t.Helper()
	poll.Until(f.t, fmt.Sprintf("the counts are %+v", want), func() bool { return f.counts() == want })
}

// awaitFailures waits until the failures of n waiting jobs are stored.
func (f *fixture) awaitFailures(n int) {
	f.t.Helper()
	poll.Until(f.t, "the failures are stored", func() bool {
		failed := 0
		for _, job := range f.List(consumer, jobs.Waiting) {
			failed += min(job.Attempts, 1)
		}

		return failed == n
	})
}
