//go:build integration || full

package subscribers_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/consumers/internal/seek"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/topology"
)

func (f *fixture) exec(sql string) {
	f.t.Helper()
	_, err := f.store.Pool().Exec(f.t.Context(), sql)
	require.NoError(f.t, err)
}

// requireWaiting runs the subscriber until it has stopped for a reason that contains a text.
func (f *fixture) requireWaiting(w *recorder, text string) {
	f.t.Helper()
	driver, stop := f.start(w, consumers.Start)
	defer stop()
	poll.Until(f.t, "the subscriber reports "+text, func() bool {
		_, reason := driver.Ready()
		return strings.Contains(reason, text)
	})
}

// seek moves the subscriber, which must not run.
func (f *fixture) seek(to seek.Target) operator.SeekPlan {
	f.t.Helper()
	client, err := kgo.NewClient(f.log.Client()...)
	require.NoError(f.t, err)
	defer client.Close()

	versions, cfg := f.subscriber(&recorder{}, consumers.Start)
	cfg.Sink, err = versions.Prepare(f.t.Context(), 1)
	require.NoError(f.t, err)
	plan, err := runner.Seek(f.t.Context(), cfg, client, seek.Request{To: to, Execute: true})
	require.NoError(f.t, err)
	return plan
}

func TestOlderDatabaseRepeatsNothing(t *testing.T) {
	t.Parallel()
	f, w := newFixture(t), &recorder{}
	stop := f.run(w, consumers.Start)
	f.exec(`CREATE TABLE earlier AS TABLE cqrsflow_meta.checkpoints`)
	f.ship("a", "b", "c")
	poll.Until(t, "all events are handled", w.handledExactly("a/1", "b/1", "c/1"))
	stop()

	f.exec(`DELETE FROM cqrsflow_meta.checkpoints; INSERT INTO cqrsflow_meta.checkpoints TABLE earlier`)
	f.ship("a", "b", "c")
	f.run(w, consumers.Start)
	poll.Until(t, "only the new events are handled", w.handledExactly("a/1", "a/2", "b/1", "b/2", "c/1", "c/2"))
}

func TestLostDeadLettersWaitForAnOperator(t *testing.T) {
	t.Parallel()
	for to, want := range map[string][]string{
		"start": {"a/1", "a/2", "a/3", "a/4"},
		"end":   {"a/1", "a/4"},
	} {
		t.Run(to, func(t *testing.T) {
			t.Parallel()
			f, w := newFixture(t), &recorder{}
			w.fails = func(id string) error {
				if id == "a/2" {
					return consumers.DeadLetter(errors.New("no such address"))
				}

				return nil
			}
			f.ship("a", "a", "a")
			stop := f.run(w, consumers.Start)
			poll.Until(t, "two events are dead letters", f.hasJobs(jobs.Counts{Dead: 1, Blocked: 1}))
			stop()

			f.exec(`DELETE FROM cqrsflow_meta.checkpoints; DELETE FROM cqrsflow_meta.job_queue`)
			w.fails = nil
			f.ship("a")
			f.requireWaiting(w, "had 2 dead letters or waiting events, so it is not known which events")

			plan := f.seek(seek.Target{Name: to})
			require.EqualValues(t, 2, plan.Repeats+plan.Skips, "the events in doubt")
			f.run(w, consumers.Start)
			poll.Until(t, "the subscriber continues", w.handledExactly(want...))
		})
	}
}

func TestFailoverRecreatesRecentDeadLetters(t *testing.T) {
	t.Parallel()
	f, w := newFixture(t), &recorder{}
	w.fails = func(id string) error {
		if id == "a/2" {
			return consumers.DeadLetter(errors.New("no such address"))
		}

		return nil
	}
	hasDeadLetters := f.hasJobs(jobs.Counts{Dead: 1, Blocked: 1})
	stop := f.run(w, consumers.Start)
	f.exec(`CREATE TABLE earlier AS TABLE cqrsflow_meta.checkpoints`)
	f.ship("a", "a", "a")
	poll.Until(t, "two events are dead letters", hasDeadLetters)
	stop()

	f.exec(`DELETE FROM cqrsflow_meta.checkpoints; INSERT INTO cqrsflow_meta.checkpoints TABLE earlier;
		DELETE FROM cqrsflow_meta.job_queue`)
	f.run(w, consumers.Start)
	poll.Until(t, "the two events are dead letters again", hasDeadLetters)
	require.True(t, w.handledExactly("a/1")(), "the event before the dead letters must not be repeated")
}

// A running subscriber polls its dead letters, and must not take their absence after a failover for a drop.
func TestFailoverOfARunningSubscriberKeepsItsDeadLetters(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	w := &recorder{fails: func(string) error { return consumers.DeadLetter(errors.New("no such address")) }}
	hasDeadLetter := f.hasJobs(jobs.Counts{Dead: 1})
	f.run(w, consumers.Start)
	f.exec(`CREATE TABLE earlier AS TABLE cqrsflow_meta.checkpoints`)
	f.ship("a")
	poll.Until(t, "the event is a dead letter", hasDeadLetter)

	f.exec(`DELETE FROM cqrsflow_meta.checkpoints; INSERT INTO cqrsflow_meta.checkpoints TABLE earlier;
		DELETE FROM cqrsflow_meta.job_queue`)
	poll.Until(t, "the event is a dead letter again", hasDeadLetter)
}

func TestCopiedLogWaitsForAnOperator(t *testing.T) {
	t.Parallel()
	f, w := newFixture(t), &recorder{}
	f.ship("a", "a")
	shipped := time.Now().UnixMilli()
	poll.Until(t, "the next millisecond", func() bool { return time.Now().UnixMilli() > shipped })
	failure := time.Now().Truncate(time.Millisecond)
	f.ship("a")

	client, err := kgo.NewClient(f.log.Client()...)
	require.NoError(t, err)
	defer client.Close()
	admin := kadm.NewClient(client)
	ends, err := admin.ListEndOffsets(t.Context(), "cqrsflow.order.events")
	require.NoError(t, err)
	var offsets kadm.Offsets
	ends.Offsets().Each(func(end kadm.Offset) {
		end.Metadata = topology.SubscriberState{Checkpoint: end.At, Copied: true}.Metadata()
		offsets.Add(end)
	})
	require.NoError(t, admin.CommitAllOffsets(t.Context(), consumerinfo.GroupID("", "mails", 1), offsets))
	f.requireWaiting(w, "copied by a mirror, so it is not known which events")

	plan := f.seek(seek.Target{Time: failure})
	require.EqualValues(t, 1, plan.Repeats, "the repeated events")
	require.EqualValues(t, 2, plan.Skips, "the skipped events")
	stop := f.run(w, consumers.Start)
	poll.Until(t, "the events since that time are handled", w.handledExactly("a/3"))
	stop()

	f.ship("a")
	f.run(w, consumers.Start)
	poll.Until(t, "the subscriber needs only one seek", w.handledExactly("a/3", "a/4"))
}

func TestRecoveryWithALostDatabaseRepeatsNothing(t *testing.T) {
	t.Parallel()
	f, w := newFixture(t), &recorder{}
	f.ship("a")
	stop := f.run(w, consumers.Start)
	poll.Until(t, "the event is handled", w.handledExactly("a/1"))
	stop()
	f.ship("a")

	client, err := kgo.NewClient(f.log.Client()...)
	require.NoError(t, err)
	defer client.Close()
	topics := topology.New(client, topology.Config{Partitions: f.log.Partitions, Replication: 1}, []string{"order"})
	_, err = topics.Recover(t.Context(), "cqrsflow.order.events")
	require.NoError(t, err)
	f.exec(`DELETE FROM cqrsflow_meta.checkpoints`)

	f.run(w, consumers.Start)
	poll.Until(t, "only the unread event is handled", w.handledExactly("a/1", "a/2"))
}

// Restored events have the broker's timestamp of their restore.
func TestOldEventsAreNotRepeatedWithoutAnOperator(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	w := &recorder{fails: func(string) error { return consumers.DeadLetter(errors.New("no such address")) }}
	stop := f.run(w, consumers.Start)
	f.exec(`CREATE TABLE earlier AS TABLE cqrsflow_meta.checkpoints`)
	old := logtest.One("a", &orderv1.OrderShipped{})
	old.Recorded = time.Now().Add(-2 * time.Hour)
	f.log.Append(t, "order", old)
	poll.Until(t, "the event is a dead letter", f.hasJobs(jobs.Counts{Dead: 1}))
	stop()

	f.exec(`DELETE FROM cqrsflow_meta.checkpoints; INSERT INTO cqrsflow_meta.checkpoints TABLE earlier;
		DELETE FROM cqrsflow_meta.job_queue`)
	f.requireWaiting(w, "PostgreSQL was lost or restored to an earlier time")
}
