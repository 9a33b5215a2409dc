//go:build integration || full

package contract_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// requirePausedByLoss requires that each consumer with effects is paused until an operator has read about a loss.
func (s *system) requirePausedByLoss(loss string) {
	for _, c := range []consumer{reactor, outbound, subscriber, retrying, inbound, deadline} {
		s.awaitStatus(s.t, c.name, "it is paused", func(got status) bool { return got.State == "paused" })
		refused := s.run(s.t, "consumer", "resume", c.name)
		require.NotZero(s.t, refused.Code)
		require.Regexp(s.t, loss+".*--yes", refused.Stderr)
	}

	require.NotZero(s.t, s.run(s.t, "consumer", "resume", "--all").Code)
}

func TestACallThatFollowsTheBackupIsNotRepeatedWithoutAnOperator(t *testing.T) {
	s := newSystem(t)
	s.functions.behave(retrying.name, unavailable)
	s.must(t, "consumer", "pause", subscriber.name)
	s.feed("payout")
	s.awaitCalls(t, retrying, "payout", 1)

	var callsBefore int
	s.restorePaused(func() {
		s.functions.behave(retrying.name, succeed)
		s.awaitEffects(t, retrying, "payout", 1)
		callsBefore = s.functions.count(call{retrying.name, "payout"})
	})
	s.requirePausedByLoss("was restored")

	s.mustDrop(t, s.awaitJobs(t, subscriber, jobs.Waiting, 1)[0]) // It had not read the event.
	s.mustDrop(t, s.awaitJobs(t, retrying, jobs.Waiting, 1)[0])
	s.must(t, "consumer", "resume", "--all", "--yes")
	s.feed("later")
	s.awaitEffects(t, retrying, "later", 1)
	s.awaitIdle(t, retrying)
	calls := s.functions.count(call{retrying.name, "payout"})
	assert.Equal(t, callsBefore, calls)
}

func TestALossOfPostgreSQLPauses(t *testing.T) {
	s := newSystem(t)
	conn, err := s.SQL(t.Context())
	require.NoError(t, err)
	defer conn.Close(t.Context())

	table := s.Prefix + "_meta.identity"
	for _, restore := range []string{
		// to an earlier time
		`UPDATE {table} SET renewed_at = now() - interval '1 hour', settled_at = now() - interval '2 hours'`,
		// from a dump
		`CREATE TEMPORARY TABLE dump AS TABLE {table}; DROP TABLE {table}; CREATE TABLE {table} AS TABLE dump`,
	} {
		_, err := conn.Exec(t.Context(), strings.ReplaceAll(restore, "{table}", table))
		require.NoError(t, err)
		s.requirePausedByLoss("PostgreSQL was lost")
		s.must(t, "consumer", "resume", "--all", "--yes")
	}

	s.feed("before")
	s.awaitDone(t, "before")
	s.must(t, "consumer", "pause", subscriber.name)
	s.requestReplay(t, subscriber, longAgo)
	s.process.Terminate(t)
	s.Postgres = harness.Database(t, s.serverURL, s.Prefix+"empty")
	s.start()
	s.requirePausedByLoss("PostgreSQL was lost")
	assert.Contains(t, s.must(t, "consumer", "list", subscriber.name), "consumer seek", "the jobs of the redo are lost")
}

func TestASubscriberThatHasLostAllItsProgressWaitsForASeek(t *testing.T) {
	s := newSystem(t)
	s.feed("before")
	s.awaitDone(t, "before")
	s.process.Terminate(t)
	s.Postgres = harness.Database(t, s.serverURL, s.Prefix+"empty")
	s.requireSeekAfterExpiry(t)
}

func TestASubscriberWithAnOlderDumpAndNoOffsetsWaitsForASeek(t *testing.T) {
	s := newSystem(t)
	s.feed("dumped")
	s.awaitDone(t, "dumped")
	s.process.Terminate(t)
	harness.Exec(t, s.serverURL, "CREATE DATABASE dump TEMPLATE "+s.Prefix)

	s.start()
	s.feed("before")
	s.awaitDone(t, "before")
	s.process.Terminate(t)

	harness.Exec(t, s.serverURL, "DROP DATABASE "+s.Prefix+" WITH (FORCE)")
	harness.Exec(t, s.serverURL, "ALTER DATABASE dump RENAME TO "+s.Prefix)
	harness.Exec(t, s.Postgres, "UPDATE first_meta.identity SET id = gen_random_uuid()") // A dump has another OID.
	s.requireSeekAfterExpiry(t)
}

// requireSeekAfterExpiry deletes the subscriber's offsets, as Kafka does after a week, and starts the system. The
// subscriber must not handle the input "before" again.
func (s *system) requireSeekAfterExpiry(t *testing.T) {
	group := consumerinfo.GroupID(s.Prefix, subscriber.name, consumerinfo.EffectVersion)
	poll.Until(t, "the offsets are deleted", func() bool {
		deleted, err := kadm.NewClient(s.kafka).DeleteGroup(t.Context(), group)
		return err == nil && deleted.Err == nil
	})
	s.start()
	s.requirePausedByLoss("PostgreSQL was lost")
	assert.Contains(t, s.must(t, "consumer", "list", subscriber.name), "consumer seek")

	s.must(t, "consumer", "resume", subscriber.name, "--yes")
	s.awaitStatus(t, subscriber.name, "it waits for a seek", func(got status) bool {
		return strings.Contains(got.Problem, "Kafka has no offsets")
	})

	s.seek(t, subscriber, "end")
	s.feed("later")
	s.awaitEffects(t, subscriber, "later", 1)
	assert.Equal(t, 1, s.functions.count(call{subscriber.name, "before"}))
}

func TestTheCallsThatASeekWouldRepeatCanBeDropped(t *testing.T) {
	s := newSystem(t)
	s.functions.behave("unpaid", deadLetter)
	s.feed("unpaid")
	unpaid := s.awaitDeadJob(t, subscriber)
	s.feed("paid") // The events after a lost job are in doubt, too.
	s.awaitEffects(t, subscriber, "paid", 1)

	s.process.Terminate(t)
	s.functions.behave("unpaid", succeed)
	harness.Exec(t, s.Postgres, "DROP SCHEMA first_meta, first_inbound CASCADE")
	s.start()
	s.requirePausedByLoss("PostgreSQL was lost")
	for range 2 {
		s.must(t, "consumer", "seek", subscriber.name, "--to", "start", "--yes")
	}

	for _, job := range s.awaitJobs(t, subscriber, jobs.Waiting, 2) {
		if job.ID != unpaid.ID {
			s.mustDrop(t, job)
		}
	}

	s.must(t, "consumer", "resume", subscriber.name, "--yes")
	s.awaitEffects(t, subscriber, "unpaid", 1)
	s.awaitIdle(t, subscriber)
	s.requireCalls(t, subscriber, "paid", 1)
}

func TestADropSurvivesALossOfPostgreSQL(t *testing.T) {
	s := newSystem(t)
	queued := []consumer{subscriber, retrying, inbound}
	s.functions.behave("settled", deadLetter)
	s.feed("settled")
	for _, c := range queued {
		s.mustDrop(t, s.awaitDeadJob(t, c))
	}

	s.process.Terminate(t)
	s.functions.behave("settled", succeed)
	harness.Exec(t, s.Postgres, "DROP SCHEMA first_meta, first_inbound CASCADE")
	s.start()
	s.requirePausedByLoss("PostgreSQL was lost")
	s.feed("later")

	for _, c := range queued {
		s.seek(t, c, "start")
		s.awaitEffects(t, c, "later", 1)
		s.awaitIdle(t, c)
		s.requireCalls(t, c, "settled", 1)

		drop := s.awaitJobs(t, c, jobs.Dropped, 1)[0].Drop
		require.NotNil(t, drop)
		assert.Equal(t, harness.DropReason, drop.Reason)
	}
}
