//go:build integration || full

package subscribers_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/internal/seek"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// failingFor returns a recorder with RetryFor whose calls for one stream fail.
func failingFor(stream string) *recorder {
	return &recorder{retryFor: time.Hour, fails: func(id string) error {
		if strings.HasPrefix(id, stream+"/") {
			return errors.New("the endpoint is down")
		}

		return nil
	}}
}

// handledInOrder returns a condition that holds when exactly these calls have succeeded, in this order.
func (w *recorder) handledInOrder(want ...string) func() bool {
	return func() bool {
		w.mu.Lock()
		defer w.mu.Unlock()
		return slices.Equal(w.handled, want)
	}
}

// hasJobs returns a condition that holds when the subscriber has exactly these jobs.
func (f *fixture) hasJobs(want jobs.Counts) func() bool {
	return func() bool {
		summary, err := f.queue.Summary(f.t.Context(), "mails")
		require.NoError(f.t, err)
		return summary.Counts == want
	}
}

func (f *fixture) awaitWaiting(events int) {
	f.t.Helper()
	poll.Until(f.t, "the events wait", func() bool { return len(f.queue.List("mails", jobs.Waiting)) == events })
}

// awaitError waits until the error of the first waiting job contains a text.
func (f *fixture) awaitError(text string) jobs.Job {
	f.t.Helper()
	var waiting []jobs.Job
	poll.Until(f.t, "a job with the error "+text, func() bool {
		waiting = f.queue.List("mails", jobs.Waiting)
		return len(waiting) > 0 && strings.Contains(waiting[0].Error, text)
	})
	return waiting[0]
}

// leaveWaiting makes two events of the stream "a" wait, and stops the subscriber.
func (f *fixture) leaveWaiting() {
	f.t.Helper()
	stop := f.run(failingFor("a"), consumers.Start)
	f.exec(`CREATE TABLE earlier AS TABLE cqrsflow_meta.checkpoints`)
	f.ship("a", "a")
	f.awaitWaiting(2)
	stop()
}

func TestAStreamIsDeadLetteredAfterRetryFor(t *testing.T) {
	t.Parallel()
	f, w := newFixture(t), failingFor("a")
	w.retryFor = time.Second
	f.ship("a", "a", "b")
	f.run(w, consumers.Start)

	poll.Until(t, "the other stream is handled", w.handledExactly("b/1"))
	poll.Until(t, "both events are dead letters", f.hasJobs(jobs.Counts{Dead: 1, Blocked: 1}))

	w.mu.Lock()
	w.fails = nil
	w.mu.Unlock()
	f.ship("a")
	dead := f.awaitDeadLetter()
	assert.Equal(t, "gave up after 1s: the endpoint is down", dead.Error)
	f.queue.Apply(jobs.Retry, dead)
	poll.Until(t, "the stream is handled in order", w.handledInOrder("b/1", "a/1", "a/2", "a/3"))
}

// The commit of a retry can succeed although its response is lost.
func TestEventsThatWereStoredUnnoticedAreHandled(t *testing.T) {
	t.Parallel()
	f := newPartitionedFixture(t, 1)
	w := failingFor("a")
	failsForA := w.fails
	w.fails = func(id string) error {
		if id == "dead/1" {
			return consumers.DeadLetter(errors.New("no such address"))
		}

		return failsForA(id)
	}
	f.ship("dead")
	f.run(w, consumers.Start)
	f.awaitDeadLetter()
	f.ship("a")
	f.awaitWaiting(1)
	var row string
	const takeRow = `DELETE FROM {meta}.job_queue w WHERE state = 'waiting' RETURNING to_json(w)::text`
	require.NoError(t, f.store.Pool().QueryRow(t.Context(), takeRow).Scan(&row))

	f.ship("b")
	poll.Until(t, "another event is handled", w.handledExactly("b/1"))
	f.awaitWaiting(0)
	w.mu.Lock()
	w.fails = nil
	w.mu.Unlock()

	const putRow = `INSERT INTO {meta}.job_queue SELECT * FROM json_populate_record(NULL::{meta}.job_queue, $1::json)`
	_, err := f.store.Pool().Exec(t.Context(), putRow, row)
	require.NoError(t, err)

	poll.Until(t, "the event is handled", w.handledExactly("a/1", "b/1"))
}

// A process that was frozen during a pause can end a call after the drop of its job.
func TestTheLateFailureOfADroppedEventDoesNotAffectTheNextOne(t *testing.T) {
	t.Parallel()
	f := newPartitionedFixture(t, 1)
	var isCalled atomic.Bool
	dropped, markDropped := context.WithCancel(t.Context())
	defer markDropped()
	w := &recorder{hangs: func(context.Context, string) error {
		if isCalled.Swap(true) {
			return nil
		}

		<-dropped.Done()
		return consumers.DeadLetter(errors.New("no such address"))
	}}
	f.ship("a", "a")
	f.run(w, consumers.Start)
	poll.Until(t, "the first event is called", isCalled.Load)
	f.queue.Apply(jobs.Drop, f.queue.List("mails", jobs.Waiting)[0])
	markDropped()

	f.ship("a")
	poll.Until(t, "each later event is handled once", w.handledInOrder("a/2", "a/3"))
	assert.Len(t, f.queue.List("mails", jobs.Dropped), 1)
}

func TestMaxWaitingHoldsThePartition(t *testing.T) {
	t.Parallel()
	f, w := newFixture(t), failingFor("a")
	w.maxWaiting = 1
	w.unreadyAfter = 100 * time.Millisecond
	driver, _ := f.start(w, consumers.Start)
	f.ship("a")
	f.awaitWaiting(1)

	f.ship("a")
	poll.Until(t, "the limit is reported", func() bool { return strings.Contains(driver.Problem(), "MaxWaiting") })
	f.awaitWaiting(1)

	w.mu.Lock()
	w.fails = nil
	w.mu.Unlock()
	poll.Until(t, "both events are handled", w.handledInOrder("a/1", "a/2"))
}

func TestAReleaseWithoutRetryForHandlesTheWaitingEvents(t *testing.T) {
	t.Parallel()
	f, w := newFixture(t), &recorder{}
	f.leaveWaiting()
	f.ship("a")
	f.run(w, consumers.Start)
	poll.Until(t, "the stream is handled in order", w.handledInOrder("a/1", "a/2", "a/3"))
}

// A later release has stored the events, and has been rolled back.
func TestAWaitingEventWithAnUnknownFieldKeepsWaiting(t *testing.T) {
	t.Parallel()
	f, w := newFixture(t), &recorder{retryFor: time.Second}
	f.leaveWaiting()
	const field77 = "6ARa" // in Base64
	f.exec(`UPDATE cqrsflow_meta.job_queue SET record = convert_to(
		regexp_replace(convert_from(record, 'UTF8'), '"value":""', '"value":"` + field77 + `"', 'i'), 'UTF8')`)

	f.start(w, consumers.Start)
	f.awaitError("field 77")
	require.True(t, w.handledInOrder()(), "no event is handled")
}

// A crash of PostgreSQL can undo that an event was handled, while the next event of its stream is being handled.
func TestARepeatedEventIsFollowedByTheLaterOnesAgain(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.leaveWaiting()
	f.exec(`CREATE TABLE before_crash AS TABLE cqrsflow_meta.job_queue`)

	crash := sync.OnceFunc(func() {
		f.exec(`DELETE FROM cqrsflow_meta.job_queue; INSERT INTO cqrsflow_meta.job_queue TABLE before_crash`)
	})
	w := &recorder{retryFor: time.Hour, hangs: func(_ context.Context, id string) error {
		if id == "a/2" {
			crash()
		}

		return nil
	}}
	f.run(w, consumers.Start)
	poll.Until(t, "the stream ends with its last event", w.handledInOrder("a/1", "a/2", "a/1", "a/2"))
}

func TestAFailoverAfterASeekDoesNotLoseDeadLetters(t *testing.T) {
	t.Parallel()
	f, w := newFixture(t), &recorder{retryFor: time.Hour}
	f.leaveWaiting()
	f.exec(`UPDATE cqrsflow_meta.job_queue SET state = 'dead', is_next = false WHERE is_next`)
	f.seek(seek.Target{Name: seek.End})
	f.exec(`DELETE FROM cqrsflow_meta.checkpoints; INSERT INTO cqrsflow_meta.checkpoints TABLE earlier;
		DELETE FROM cqrsflow_meta.job_queue`)
	f.requireWaiting(w, "PostgreSQL has lost a seek")

	f.seek(seek.Target{Name: seek.Start})
	f.run(w, consumers.Start)
	poll.Until(t, "both events are handled", w.handledInOrder("a/1", "a/2"))
}
