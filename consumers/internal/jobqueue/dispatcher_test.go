//go:build integration || full

package jobqueue_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

func TestOnlyTheFirstJobOfAStreamIsAttempted(t *testing.T) {
	f := newFixture(t)
	f.add(f.eventOf("a", 1), f.eventOf("a", 2), f.eventOf("b", 3))
	f.add(f.eventOf("a", 4))
	d := f.start()

	calls := f.nextCalls("a1", "b3")
	calls["a1"].fail(jobs.Failed)
	calls["b3"].succeed()
	f.awaitFailures(1)
	f.awaitCounts(jobs.Counts{Waiting: 3})
	f.requireNoOtherCall(d)

	f.ahead.Store(int64(time.Hour))
	for _, input := range []string{"a1", "a2", "a4"} {
		f.nextCall(input).succeed()
	}

	f.awaitCounts(jobs.Counts{})
}

func TestADeadEventBlocksItsStreamUntilARetry(t *testing.T) {
	f := newFixture(t)
	f.add(f.eventOf("a", 1), f.eventOf("a", 2))
	d := f.start()
	f.nextCall("a1").fail(jobs.Permanent)
	f.awaitCounts(jobs.Counts{Dead: 1, Blocked: 1})

	f.add(f.eventOf("a", 3))
	assert.Equal(t, jobs.Counts{Dead: 1, Blocked: 2}, f.counts())
	f.requireNoOtherCall(d)

	f.Apply(jobs.Retry, f.List(consumer, jobs.Dead)...)
	for _, input := range []string{"a1", "a2", "a3"} {
		f.nextCall(input).succeed()
	}
}

func TestADeadRecordHoldsNothingBack(t *testing.T) {
	f := newFixture(t)
	records := []jobs.Row{f.eventOf("a", 1), f.eventOf("a", 2)}
	for i := range records {
		records[i].Source = jobs.SourceRecords
	}

	f.add(records...)
	f.start()
	f.nextCall("a1").fail(jobs.Permanent)
	f.nextCall("a2").succeed()
	f.awaitCounts(jobs.Counts{Dead: 1})
}

func TestADroppedInputNeverGetsAnotherJob(t *testing.T) {
	f := newFixture(t)
	dropped := f.eventOf("a", 1)
	dropped.Record = []byte(`{"value": "QWRh"}`)
	f.add(dropped, f.eventOf("a", 2))
	job := f.List(consumer, jobs.Waiting)[0]
	f.Apply(jobs.Drop, job)

	record, err := f.Record(t.Context(), job.ID)
	require.NoError(t, err)
	assert.Nil(t, record, "a dropped job keeps no data")

	var statements pgx.Batch
	f.cfg.Shard.Discard(&statements, "true")
	require.NoError(t, f.cfg.Transact(t.Context(), &statements, false))
	f.add(dropped, f.eventOf("a", 2))
	f.start()
	f.nextCall("a2").succeed()
	f.awaitCounts(jobs.Counts{})
	assert.Len(t, f.List(consumer, jobs.Dropped), 1)
}

// The operator's process has crashed after it has recorded the drop, and the dispatcher has already selected the job.
func TestNoCallStartsWhileTheTableLacksADrop(t *testing.T) {
	f := newFixture(t)
	f.add(f.eventOf("a", 1), f.eventOf("a", 2))
	job := f.List(consumer, jobs.Waiting)[0]

	hasSelected := make(chan struct{}, 1)
	isRecorded := make(chan struct{})
	f.cfg.Check = func(ctx context.Context) error {
		select {
		case hasSelected <- struct{}{}:
		default:
		}

		select {
		case <-isRecorded:
		case <-ctx.Done():
		}

		return ctx.Err()
	}
	f.start()
	<-hasSelected
	f.Append(jobs.Drop, job)
	close(isRecorded)
	f.nextCall("a2").succeed()
}

func TestNoCallStartsUnlessTheCheckSucceeds(t *testing.T) {
	f := newFixture(t)
	errRestored := errors.New("the database was restored")
	var isSettled atomic.Bool
	f.cfg.Check = func(context.Context) error {
		if isSettled.Load() {
			return nil
		}

		return errRestored
	}
	f.add(f.eventOf("a", 1))
	d := f.start()
	poll.Until(t, "the dispatcher fails or calls", func() bool { return d.Problem() != nil || len(f.calls) > 0 })
	require.Empty(t, f.calls)
	assert.ErrorIs(t, d.Problem(), errRestored)

	isSettled.Store(true)
	f.nextCall("a1").succeed()
}

func TestAnUnclearCommitFinishesAJobOnce(t *testing.T) {
	f := newFixture(t)
	transact := f.cfg.Transact
	var finishes atomic.Int32
	f.cfg.Transact = func(ctx context.Context, statements *pgx.Batch, finishesJobs bool) error {
		err := transact(ctx, statements, finishesJobs)
		if err == nil && finishesJobs && finishes.Add(1) == 1 {
			return event.ErrUnavailable
		}

		return err
	}
	f.add(f.eventOf("a", 1))
	f.start()
	f.nextCall("a1").succeed()
	poll.Until(t, "the transaction is repeated", func() bool { return finishes.Load() == 2 })

	page, err := f.Finished(t.Context(), jobs.FinishedRequest{Visible: jobs.AllStreams()})
	require.NoError(t, err)
	assert.Len(t, page.Items, 1)
	assert.Empty(t, f.calls)
}

func TestAHangingHandlerIsNotCalledAgain(t *testing.T) {
	f := newFixture(t)
	f.add(f.eventOf("a", 1))
	d := f.start()
	returned := make(chan error, 1)
	f.nextCall("a1").result <- jobs.Result{Verdict: jobs.Failed, Err: &usercode.HangError{Returned: returned}}
	f.awaitFailures(1)

	f.ahead.Store(int64(time.Hour))
	f.requireNoOtherCall(d)
	assert.ErrorContains(t, d.Problem(), "waits without a limit")

	returned <- nil
	f.awaitCounts(jobs.Counts{})
	assert.Empty(t, f.calls)
}

func TestABusyKeyLeavesRoomForOthers(t *testing.T) {
	f := newFixture(t)
	f.cfg.KeyConcurrency = 2
	f.add(f.withKey("shop", "a", "b", "c")...)
	d := f.start()
	calls := f.nextCalls("a0", "b1")
	f.requireNoOtherCall(d)

	calls["a0"].succeed()
	f.nextCall("c2").succeed()
	calls["b1"].succeed()
}

func TestASuccessReleasesAFailingKey(t *testing.T) {
	f := newFixture(t)
	rows := f.withKey("shop", "a", "b", "c", "d")
	f.add(rows[:3]...)
	f.start()
	for _, c := range f.nextCalls("a0", "b1", "c2") {
		c.fail(jobs.Failed)
	}

	countFailingKeys := func() int {
		keys, err := f.FailingKeys(t.Context(), consumer, 10)
		require.NoError(t, err)
		return len(keys)
	}
	f.awaitFailures(3)
	require.Equal(t, 1, countFailingKeys())

	// The failed jobs cannot keep a new one from its first attempt.
	f.add(rows[3])
	f.nextCall("d3").succeed()
	f.awaitCounts(jobs.Counts{Waiting: 3})
	assert.Zero(t, countFailingKeys())
}

// withKey returns an event of each stream, with one retry key.
func (f *fixture) withKey(key string, streams ...event.StreamKey) (rows []jobs.Row) {
	for i, stream := range streams {
		row := f.eventOf(stream, int64(i))
		row.Key = key
		rows = append(rows, row)
	}

	return rows
}

func TestAnInterruptedCallIsNoAttempt(t *testing.T) {
	f := newFixture(t)
	f.add(f.eventOf("a", 1))
	d := f.start()
	f.nextCall("a1")
	d.Stop()
	assert.Zero(t, f.List(consumer, jobs.Waiting)[0].Attempts)
}

func TestACallOutlastsAPause(t *testing.T) {
	f := newFixture(t)
	f.cfg.IsPaused = func() bool { return true }
	f.add(f.eventOf("a", 1))
	d := f.start()
	running := f.nextCall("a1")
	d.Stop()

	poll.Until(t, "the job is marked as running", func() bool {
		summary, err := f.Summary(t.Context(), consumer)
		return err == nil && summary.HasCalls
	})
	f.requireNoOtherCall(f.start())

	running.succeed()
	f.awaitCounts(jobs.Counts{})
}
