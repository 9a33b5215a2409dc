//go:build integration || full

package contract_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestStatusAndMetrics(t *testing.T) {
	s := newSystem(t)
	s.feed("one")
	s.awaitDone(t, "one")

	table := s.must(t, "consumer", "list")
	forEach(t, nil, func(t *testing.T, c consumer) {
		assert.Regexp(t, `(?m)^`+c.name+` +`+c.kind+` +running +0 +0 +0 +0 +-$`, table)
		for _, metric := range []string{"paused", "failing", "waiting", "dead_letters"} {
			s.awaitMetric(t, c, metric, 0)
		}
	})
}

func TestTrace(t *testing.T) {
	s := newSystem(t)
	s.feed("one")

	const onlySpans = "its effect has no trace; the tests of package runner check its spans"
	forEach(t, exemptions{
		projection: onlySpans,
		list:       onlySpans,
		index:      onlySpans,
		deadline:   "its cause is a time",
	}, func(t *testing.T, c consumer) {
		assert.Contains(t, s.awaitEffects(t, c, "one", 1)[0], traceID)
	})
}

// A pause survives a crash, and loses nothing.
func TestPause(t *testing.T) {
	s := newSystem(t)
	s.pauseAll()
	s.feed("held")
	require.NoError(t, s.process.Kill9())
	s.start()
	s.post(t, "/v1/guests/unrelated/note", "{}") // commands are still decided

	forEach(t, nil, func(t *testing.T, c consumer) {
		got := s.awaitStatus(t, c.name, "it is paused", func(got status) bool { return got.State == "paused" })
		assert.Equal(t, "incident", got.Pause.Reason)
		s.awaitMetric(t, c, "paused", 1)
		s.requireNoEffect(t, c, "held")
	})

	// Each consumer is resumed alone, after the consumers that it waits for.
	forEach(t, nil, func(t *testing.T, c consumer) {
		s.requireNoEffect(t, c, "held")
		s.must(t, "consumer", "resume", c.name)
		s.awaitEffects(t, c, "held", 1)
	})
}

// A removed consumer and its dead letters stay visible until an operator forgets them.
func TestRemoval(t *testing.T) {
	s := newSystem(t)
	s.functions.behave("bad", deadLetter)
	s.feed("bad")
	forEach(t, withoutDeadJobs, func(t *testing.T, c consumer) {
		s.awaitStatus(t, c.name, "it has a dead letter", hasDeadLetter)
	})

	var names []string
	forEach(t, nil, func(t *testing.T, c consumer) {
		names = append(names, c.name)
		assert.Contains(t, s.run(t, "consumer", "forget", c.name, "--yes").Stderr, "is in the program")
	})

	s.deploy(names...)
	forEach(t, exemptions{deadline: "it stores nothing"}, func(t *testing.T, c consumer) {
		got := s.awaitStatus(t, c.name, "it is removed", func(got status) bool { return got.State == "removed" })
		if withoutDeadJobs[c] == "" {
			assert.Equal(t, 1, got.DeadLetters)
			assert.Contains(t, s.must(t, "jobs", "list", "--state", "dead"), c.name)
		}

		assert.Contains(t, s.run(t, "consumer", "forget", c.name).Stderr, "add --yes")
		unconfirmed := s.Do(t, http.MethodPost, "/v1/pipeline/"+c.name+"/forget", "")
		assert.Equal(t, http.StatusBadRequest, unconfirmed.Status)
		s.must(t, "consumer", "forget", c.name, "--yes")
		s.awaitStatus(t, c.name, "it is not listed", func(got status) bool { return got == status{} })
	})
}

// A restored system has the pauses, the dead letters and the unfinished work of its backup, and repeats nothing.
func TestRestore(t *testing.T) {
	s := newSystem(t)
	s.feed("done")
	s.awaitDone(t, "done")

	s.functions.behave("bad", deadLetter)
	s.feed("bad")
	forEach(t, withoutDeadJobs, func(t *testing.T, c consumer) {
		s.awaitStatus(t, c.name, "it has a dead letter", hasDeadLetter)
	})

	s.pauseAll()
	s.feed("unread")
	s.restoreBackup()
	forEach(t, nil, func(t *testing.T, c consumer) {
		s.awaitStatus(t, c.name, "it is paused", func(got status) bool { return got.State == "paused" })
	})

	s.resumeAll()
	forEach(t, withoutDeadJobs, func(t *testing.T, c consumer) {
		s.awaitStatus(t, c.name, "it has a dead letter", hasDeadLetter)
	})

	s.functions.behave("bad", succeed)
	s.retryDeadLetters(t)
	s.awaitDone(t, "done", "bad", "unread")
}

// A backup has the progress of every consumer, even if it is taken by a release that lacks the consumer.
func TestBackup(t *testing.T) {
	s := newSystem(t)
	s.feed("done")
	s.awaitDone(t, "done")
	s.pauseAll()
	s.feed("unread")

	var names []string
	for _, c := range allConsumers {
		names = append(names, c.name)
	}

	s.restoreBackup(names...)
	s.resumeAll()
	s.awaitDone(t, "done", "unread")
	forEach(t, exemptions{
		projection: "it is rebuilt",
		list:       "it is rebuilt",
		index:      "it is rebuilt",
		deadline:   "it calls no function",
	}, func(t *testing.T, c consumer) {
		calls := s.functions.count(call{c.name, "done"})
		require.Equal(t, 1, calls, "the calls for an input that was finished before the backup")
	})
}

// The receipt of an erasure names each consumer that still has the data or still needs it, until it has caught up.
func TestErasure(t *testing.T) {
	s := newSystem(t)
	s.pauseAll()
	s.feed("ada")
	requireNamed := func(t *testing.T, receipt string, c consumer) {
		t.Helper()
		require.Contains(t, receipt, `"status":"pending"`)
		require.Contains(t, receipt, `"consumer":"`+c.name+`"`)
	}

	// A reactor could copy the data, so the erasure begins only after the reactors.
	requireNamed(t, s.erase(t, "ada"), reactor)
	s.must(t, "consumer", "resume", reactor.name)
	s.awaitEffects(t, reactor, "ada", 1)

	receipt := s.erase(t, "ada")
	forEach(t, exemptions{
		reactor:  "it has finished",
		inbound:  "it reads no events",
		deadline: "it reads no events",
	}, func(t *testing.T, c consumer) { requireNamed(t, receipt, c) })

	s.resumeAll()
	forEach(t, nil, func(t *testing.T, c consumer) { s.awaitIdle(t, c) })
	require.Contains(t, s.erase(t, "ada"), `"status":"complete"`)
	for _, c := range []consumer{list, index} {
		require.NotContains(t, s.awaitEffects(t, c, "ada", 1)[0], nameOf("ada"), c.name)
	}
}

// After a loss in the log, a consumer either continues without a gap or a repetition, or waits for an operator.
func TestRecover(t *testing.T) {
	s := newSystem(t)
	s.feed("before")
	s.awaitDone(t, "before")
	s.process.Terminate(t)

	s.must(t, "recover", "--lost", s.Topic("booking.events"))
	recovered := time.Now().Format(time.RFC3339Nano)
	s.start()
	s.requirePausedByLoss("the log was recovered")
	s.must(t, "consumer", "resume", "--all", "--yes")
	s.feed("after")

	forEach(t, exemptions{
		subscriber: "it continues, because it has read no lost event",
		retrying:   "it continues, because it has read no lost event",
		deadline:   "it waits for its list",
	}, func(t *testing.T, c consumer) {
		remedy := "consumer seek " + c.name
		if immovable[c] != "" {
			remedy = "projection rebuild " + c.name
		}

		s.awaitStatus(t, c.name, "it names the remedy", func(got status) bool {
			return strings.Contains(got.Problem, remedy)
		})
		s.requireNoEffect(t, c, "after")
	})

	s.must(t, "projection", "rebuild", "--all")
	s.seek(t, reactor, recovered)
	s.seek(t, outbound, recovered)
	s.seek(t, inbound, "committed")
	s.awaitDone(t, "before", "after")
}
