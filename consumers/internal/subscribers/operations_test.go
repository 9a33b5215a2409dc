//go:build integration || full

package subscribers_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// snapshot returns a function that takes PostgreSQL back to its current state, as a failover can.
func (f *fixture) snapshot() (failOver func()) {
	var save, restore strings.Builder
	for _, table := range []string{"checkpoints", "applied_operation", "job_queue"} {
		fmt.Fprintf(&save, "CREATE TABLE standby_%s AS TABLE {meta}.%[1]s;", table)
		fmt.Fprintf(&restore, "DELETE FROM {meta}.%s; INSERT INTO {meta}.%[1]s TABLE standby_%[1]s;", table)
	}

	f.exec(save.String())
	return func() { f.exec(restore.String()) }
}

func TestADropSurvivesAFailover(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.leaveWaiting()
	f.exec(`UPDATE {meta}.job_queue SET due_at = '-infinity'`)
	failOver := f.snapshot()
	w := calling(func(_ context.Context, call int32) error {
		if call == 1 {
			return consumers.DeadLetter(errPartner)
		}

		return nil
	})
	f.run(w, consumers.Start)
	f.queue.Apply(jobs.Drop, f.awaitDeadLetter())
	f.awaitWaiting(0)

	failOver()
	f.ship("a")
	poll.Until(t, "only the later events are repeated", w.handledInOrder("a/2", "a/2", "a/3"))
}

func TestARecordedVerbIsAppliedWithoutItsOperator(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	w := calling(func(_ context.Context, call int32) error {
		if call == 1 {
			return consumers.DeadLetter(errPartner)
		}

		return nil
	})
	f.ship("a")
	f.run(w, consumers.Start)
	dead := f.awaitDeadLetter()
	f.queue.Append(jobs.Retry, dead)
	f.queue.Append(jobs.Drop, dead)

	poll.Until(t, "the event is handled", w.handledInOrder("a/1"))
	assert.Empty(t, f.queue.List("mails", jobs.Dropped), "the drop has lost")
}

func TestARedoSurvivesAFailoverButIsNotRepeatedAfterALoss(t *testing.T) {
	t.Parallel()
	f, w := newFixture(t), &recorder{}
	f.leaveWaiting()
	first := f.queue.List("mails", jobs.Waiting)[0]
	stop := f.run(w, consumers.Start)
	f.awaitWaiting(0)
	stop()

	failOver := f.snapshot()
	f.queue.Apply(jobs.Redo, first)
	failOver()
	stop = f.run(w, consumers.Start)
	poll.Until(t, "the event is repeated", w.handledInOrder("a/1", "a/2", "a/1"))
	stop()

	failOver()
	f.exec(`UPDATE {meta}.identity SET id = gen_random_uuid()`)
	assert.Empty(t, f.queue.List("mails", jobs.Waiting))
}

func TestTheViewShowsAllStates(t *testing.T) {
	t.Parallel()
	f := newPartitionedFixture(t, 1)
	f.ship("a", "b", "b")
	f.run(&recorder{fails: func(string) error { return consumers.DeadLetter(errPartner) }}, consumers.Start)
	poll.Until(t, "both streams have failed", f.hasJobs(jobs.Counts{Dead: 2, Blocked: 1}))
	f.queue.Apply(jobs.Drop, f.awaitDeadLetter())

	const query = `SELECT array_agg(concat_ws(', ', stream, state, dropped_by, drop_reason) ORDER BY input) FROM {meta}.jobs`
	var rows []string
	require.NoError(t, f.store.Pool().QueryRow(t.Context(), query).Scan(&rows))
	assert.Equal(t, []string{"order/a, dropped, test (claimed), a test", "order/b, dead", "order/b, blocked"}, rows)

	_, err := f.store.Pool().Exec(t.Context(), `DELETE FROM {meta}.jobs`)
	assert.ErrorContains(t, err, "cannot delete from view")
}

func TestARedoDoesNotRepeatTheRunningCallOfALaterEvent(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.leaveWaiting()
	first := f.queue.List("mails", jobs.Waiting)[0]
	w := calling(func(_ context.Context, call int32) error {
		if call == 2 {
			f.queue.Apply(jobs.Redo, first)
		}

		return nil
	})
	f.run(w, consumers.Start)
	f.awaitWaiting(0)
	assert.True(t, w.handledInOrder("a/1", "a/2", "a/1")())
}

func TestARedoThatComesBackIsFollowedByTheLaterEvents(t *testing.T) {
	t.Parallel()
	f, w := newFixture(t), &recorder{}
	f.leaveWaiting()
	first := f.queue.List("mails", jobs.Waiting)[0]
	stop := f.run(w, consumers.Start)
	f.awaitWaiting(0)
	failOver := f.snapshot()
	f.queue.Apply(jobs.Redo, first)
	f.ship("a")
	poll.Until(t, "the redo and a later event are handled", w.handledInOrder("a/1", "a/2", "a/1", "a/3"))
	stop()

	failOver()
	again := &recorder{}
	f.run(again, consumers.Start)
	poll.Until(t, "the stream ends with its last event", again.handledInOrder("a/1", "a/3"))
}
