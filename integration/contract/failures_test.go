//go:build integration || full

package contract_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

func hasDeadLetter(got status) bool { return got.DeadLetters == 1 }

func isFailing(got status) bool { return got.State == "failing" }

// isStuck reports whether an operator can see that a consumer's input waits.
func isStuck(got status) bool { return isFailing(got) || got.Waiting > 0 }

// retryDeadLetters is all that an operator does after the fix.
func (s *system) retryDeadLetters(t *testing.T) {
	for _, c := range allConsumers {
		got, err := s.readStatus(c.name)
		require.NoError(t, err)
		if got.DeadLetters > 0 {
			s.jobs().Apply(t, "retry", "--consumer", c.name)
		}
	}
}

func TestPanic(t *testing.T) {
	s := newSystem(t)
	s.functions.behave("bad", panics)
	s.feed("bad")

	forEach(t, withoutFunctions(exemptions{}), func(t *testing.T, c consumer) {
		s.awaitStatus(t, c.name, "it has a dead letter", hasDeadLetter)
		s.awaitMetric(t, c, "dead_letters", 1)
		assert.Contains(t, s.awaitDeadJob(t, c).Error, "panicked")
		s.requireNoEffect(t, c, "bad")
		assert.Regexp(t, c.name+`.*stack.*program/call\.go`, s.process.Stderr.String(), "the log has the stack")
	})

	s.functions.behave("bad", succeed)
	s.feed("good")
	forEach(t, nil, func(t *testing.T, c consumer) { s.awaitEffects(t, c, "good", 1) })

	s.retryDeadLetters(t)
	s.awaitDone(t, "good", "bad")
}

func TestDeadLetter(t *testing.T) {
	s := newSystem(t)
	s.functions.behave("bad", deadLetter)
	s.feed("bad")

	forEach(t, withoutDeadJobs, func(t *testing.T, c consumer) {
		s.awaitStatus(t, c.name, "it has a dead letter", hasDeadLetter)
		assert.Contains(t, s.must(t, "jobs", "list", "--consumer", c.name), "the input is wrong")

		s.mustDrop(t, s.awaitDeadJob(t, c))
		s.awaitIdle(t, c)
		s.requireNoEffect(t, c, "bad")
	})
}

func TestSkip(t *testing.T) {
	s := newSystem(t)
	s.functions.behave("needless", skip)
	s.functions.behave(projection.name, succeed)
	s.feed("needless")

	forEach(t, withoutFunctions(exemptions{
		projection: "its function gets several events",
		reactor:    "its function returns no error",
	}), func(t *testing.T, c consumer) {
		s.awaitCalls(t, c, "needless", 1)
		s.awaitIdle(t, c)
		s.requireNoEffect(t, c, "needless")
	})
}

// Only a subscriber with RetryFor can continue. No other consumer takes that result for a success.
func TestContinue(t *testing.T) {
	s := newSystem(t)
	s.functions.behave("long", continues)
	s.feed("long")

	forEach(t, withoutFunctions(exemptions{reactor: "its function returns no error"}), func(t *testing.T, c consumer) {
		want := "valid only in a subscriber with RetryFor"
		switch c {
		case retrying:
			s.awaitCalls(t, c, "long", 3)
			want = "its handler has more work"
		default:
			s.awaitStatus(t, c.name, "it has a dead letter", hasDeadLetter)
		}

		s.jobs().Await(t, 1, "--consumer", c.name, "--error", want)
		s.requireNoEffect(t, c, "long")
	})
}

func (s *system) awaitCalls(t *testing.T, c consumer, input string, atLeast int) {
	t.Helper()
	poll.Eventually(t, harness.Timeout, fmt.Sprintf("%s is called %d times", c.name, atLeast), func() error {
		if calls := s.functions.count(call{c.name, input}); calls < atLeast {
			return fmt.Errorf("it was called %d times", calls)
		}

		return nil
	})
}

func (s *system) requireCalls(t *testing.T, c consumer, input string, want int) {
	t.Helper()
	calls := s.functions.count(call{c.name, input})
	require.Equal(t, want, calls, "the calls of %s for %s", c.name, input)
}

// A function that ignores its context is reported, and is not called again while it runs.
func TestHang(t *testing.T) {
	s := newSystem(t)
	s.functions.behave("slow", hang)
	s.feed("slow")

	forEach(t, withoutFunctions(exemptions{}), func(t *testing.T, c consumer) {
		switch c {
		case projection:
			s.awaitStatus(t, c.name, "it fails", isFailing)
			s.awaitMetric(t, c, "failing", 1)
		case subscriber:
			s.awaitStatus(t, c.name, "it fails", isFailing)
			fallthrough
		case retrying:
			s.jobs().Await(t, 1, "--consumer", c.name, "--state", "waiting", "--error", "has not returned")
		default:
			s.awaitStatus(t, c.name, "it has a dead letter", hasDeadLetter)
			assert.Contains(t, s.awaitDeadJob(t, c).Error, "has not returned")
		}

		calls := s.functions.count(call{c.name, "slow"})
		assert.Equal(t, 1, calls)
	})

	s.functions.behave("slow", succeed)
	s.retryDeadLetters(t)
	s.awaitDone(t, "slow")
}

// An outage of a system that a function calls needs no operator.
func TestOutageOfAnotherSystem(t *testing.T) {
	s := newSystem(t)
	s.functions.behave(reactor.name, succeed)
	s.functions.behave("early", unavailable)
	s.feed("early")

	forEach(t, withoutFunctions(exemptions{reactor: "its function returns no error"}), func(t *testing.T, c consumer) {
		s.awaitCalls(t, c, "early", 2)
		assert.Zero(t, s.awaitStatus(t, c.name, "it waits", isStuck).DeadLetters)
		s.requireNoEffect(t, c, "early")
	})

	s.functions.behave("early", succeed)
	s.awaitDone(t, "early")
}

func TestOutageOfPostgreSQL(t *testing.T) {
	s := newSystem(t)
	s.pauseAll()
	s.feed("early")

	harness.Exec(t, s.serverURL, `ALTER DATABASE first ALLOW_CONNECTIONS false`)
	harness.Exec(t, s.serverURL, `SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = 'first'`)
	s.resumeAll()
	forEach(t, nil, func(t *testing.T, c consumer) { s.awaitMetric(t, c, "failing", 1) })

	harness.Exec(t, s.serverURL, `ALTER DATABASE first ALLOW_CONNECTIONS true`)
	s.awaitDone(t, "early")
}

// readersOfEvents are the exemptions for a row about events.
var readersOfEvents = exemptions{
	index:    "it reads the rows of a list, and waits for that list",
	deadline: "it reads the rows of a list, and waits for that list",
	inbound:  "it reads foreign records",
}

// During a rolling update, an event of the later release is neither skipped nor dead-lettered.
func TestUnknownEventType(t *testing.T) {
	s := newSystem(t)
	s.roles = "project,react,api"
	s.deploy("Linked")

	s.without = []string{"webhooks"}
	s.serve("--roles", "command", "--ops", harness.FreeAddr(t))
	s.must(t, "publish", "booking/newer", "link", "{}")
	s.feed("behind")

	forEach(t, readersOfEvents, func(t *testing.T, c consumer) {
		got := s.awaitStatus(t, c.name, "it names the type", func(got status) bool {
			return strings.Contains(got.Problem, "hotel.v1.Linked")
		})
		assert.Zero(t, got.DeadLetters)
		s.awaitMetric(t, c, "failing", 1)
		s.requireNoEffect(t, c, "behind")
	})

	s.deploy()
	s.awaitDone(t, "behind")
}

// An event whose key cannot be used is not mistaken for an erased one.
func TestMissingKey(t *testing.T) {
	s := newSystem(t)
	s.pauseAll()
	s.feed("locked")
	harness.Exec(t, s.Postgres, `INSERT INTO first_personal_data.wrapping_keys (id, fingerprint) VALUES ('other', 'x');
		UPDATE first_personal_data.keys SET wrapping_key = 'other' WHERE subject = 'locked'`)
	s.resumeAll()

	forEach(t, readersOfEvents, func(t *testing.T, c consumer) {
		got := s.awaitStatus(t, c.name, "it fails", isFailing)
		assert.Contains(t, got.Problem, "key")
		assert.Zero(t, got.DeadLetters)
		s.requireNoEffect(t, c, "locked")
	})

	harness.Exec(t, s.Postgres, `UPDATE first_personal_data.keys SET wrapping_key = 'k0'`)
	s.awaitDone(t, "locked")
	for _, c := range []consumer{projection, list, index} {
		assert.Contains(t, s.awaitEffects(t, c, "locked", 1)[0], nameOf("locked"))
	}
}
