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

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/internal/engine/pgstore"
	"github.com/cqrsflow/cqrsflow/internal/engine/seek"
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

func (f *fixture) awaitWaiting(events int) {
	f.t.Helper()
	poll.Until(f.t, "the events wait", func() bool {
		counts, err := f.store.CountWaiting(f.t.Context())
		return err == nil && counts["mails"] == events
	})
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
	poll.Until(t, "both events are dead letters", func() bool {
		streams, err := f.store.DeadLetteredStreams(t.Context(), pgstore.Selection{}, 1)
		return err == nil && len(streams) == 1 && streams[0].Events == 2 &&
			streams[0].Reason == "gave up after 1s: the endpoint is down"
	})

	w.mu.Lock()
	w.fails = nil
	w.mu.Unlock()
	f.ship("a")
	_, err := f.store.Retry(t.Context(), pgstore.Selection{Consumer: "mails"})
	require.NoError(t, err)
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
	poll.Until(t, "the partition has a dead letter", func() bool {
		letters, err := f.store.DeadLetters(t.Context(), pgstore.Selection{})
		return err == nil && len(letters) == 1
	})
	f.ship("a")
	f.awaitWaiting(1)
	var row string
	const takeRow = `DELETE FROM {meta}.waiting w RETURNING to_json(w)::text`
	require.NoError(t, f.store.Pool().QueryRow(t.Context(), takeRow).Scan(&row))

	// The dispatcher stops polling when it has removed the last waiting event.
	f.ship("b")
	poll.Until(t, "another event is handled", w.handledExactly("b/1"))
	f.awaitWaiting(0)
	w.mu.Lock()
	w.fails = nil
	w.mu.Unlock()

	const putRow = `INSERT INTO {meta}.waiting SELECT * FROM json_populate_record(NULL::{meta}.waiting, $1::json)`
	_, err := f.store.Pool().Exec(t.Context(), putRow, row)
	require.NoError(t, err)

	poll.Until(t, "the event is handled", w.handledExactly("a/1", "b/1"))
}

func TestTheLateFailureOfADroppedEventDoesNotRepeatTheNextOne(t *testing.T) {
	t.Parallel()
	f := newPartitionedFixture(t, 1)
	var callsOfFirst atomic.Int32
	nextIsCalled, markNextCalled := context.WithCancel(t.Context())
	nextMayReturn, releaseNext := context.WithCancel(t.Context())
	defer releaseNext()
	w := &recorder{retryFor: time.Hour, concurrency: 2, hangs: func(_ context.Context, id string) error {
		switch id {
		case "a/1":
			if callsOfFirst.Add(1) == 1 {
				return errors.New("the endpoint is down")
			}

			<-nextIsCalled.Done()
			return consumers.DeadLetter(errors.New("no such address"))
		case "a/2":
			markNextCalled()
			<-nextMayReturn.Done()
		}

		return nil
	}}
	f.ship("a", "a")
	f.run(w, consumers.Start)
	f.awaitWaiting(2)
	poll.Until(t, "the first event is retried", func() bool { return callsOfFirst.Load() == 2 })

	_, err := f.store.Drop(t.Context(), pgstore.Selection{Consumer: "mails", Stream: "a"})
	require.NoError(t, err)

	// There is room for a further call only when the failure of the dropped event has been stored.
	poll.Until(t, "the next event is called", func() bool { return nextIsCalled.Err() != nil })
	f.ship("b")
	poll.Until(t, "another stream is handled", w.handledInOrder("b/1"))
	releaseNext()
	f.ship("a")
	poll.Until(t, "each event is handled once", w.handledInOrder("b/1", "a/2", "a/3"))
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
	f.exec(`UPDATE cqrsflow_meta.waiting SET record = convert_to(
		regexp_replace(convert_from(record, 'UTF8'), '"value":""', '"value":"` + field77 + `"', 'i'), 'UTF8')`)

	f.start(w, consumers.Start)
	poll.Until(t, "the stream waits for another release", func() bool {
		streams, err := f.store.WaitingStreams(t.Context(), pgstore.Selection{}, 1)
		return err == nil && len(streams) == 1 && strings.Contains(streams[0].Reason, "field 77")
	})
	require.True(t, w.handledInOrder()(), "no event is handled")
}

// A crash of PostgreSQL can undo that an event was handled, while the next event of its stream is being handled.
func TestARepeatedEventIsFollowedByTheLaterOnesAgain(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.leaveWaiting()
	f.exec(`CREATE TABLE before_crash AS TABLE cqrsflow_meta.waiting`)

	crash := sync.OnceFunc(func() {
		f.exec(`DELETE FROM cqrsflow_meta.waiting; INSERT INTO cqrsflow_meta.waiting TABLE before_crash`)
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

// A former owner can block a key with the failure of an event that the new owner then handles.
func TestAKeyWithoutAFailingEventDoesNotStayBlocked(t *testing.T) {
	t.Parallel()
	f, w := newFixture(t), &recorder{retryFor: time.Hour}
	f.leaveWaiting()
	f.exec(`UPDATE cqrsflow_meta.waiting SET attempts = 0, due_at = 'infinity' WHERE due_at IS NOT NULL`)
	f.run(w, consumers.Start)
	poll.Until(t, "both events are handled", w.handledInOrder("a/1", "a/2"))
}

func TestAFailoverAfterASeekDoesNotLoseDeadLetters(t *testing.T) {
	t.Parallel()
	f, w := newFixture(t), &recorder{retryFor: time.Hour}
	f.leaveWaiting()
	f.exec(`WITH moved AS (DELETE FROM cqrsflow_meta.waiting RETURNING *) INSERT INTO cqrsflow_meta.dead_letters
		SELECT consumer, version, aggregate, source, partition, "offset", stream, 'failed', 1, false, now() FROM moved`)
	f.seek(seek.Target{Name: seek.End})
	f.exec(`DELETE FROM cqrsflow_meta.checkpoints; INSERT INTO cqrsflow_meta.checkpoints TABLE earlier;
		DELETE FROM cqrsflow_meta.dead_letters`)
	f.requireWaiting(w, "PostgreSQL has lost a seek")

	f.seek(seek.Target{Name: seek.Start})
	f.run(w, consumers.Start)
	poll.Until(t, "both events are handled", w.handledInOrder("a/1", "a/2"))
}
