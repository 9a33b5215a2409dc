//go:build integration || full

package contract_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// erase returns the receipt for a subject.
func (s *system) erase(t *testing.T, subject string) string {
	t.Helper()
	return string(s.Do(t, http.MethodPost, "/v1/personal-data/erase?subject="+subject, "").Body)
}

// No operation completes a receipt before a subscriber that stores personal data has removed it.
func TestAReceiptWaitsForASubscriber(t *testing.T) {
	s := newSystem(t)
	s.feed("ada")
	s.awaitDone(t, "ada")
	requirePending := func() {
		t.Helper()
		require.Regexp(t, `"status":"pending".*"consumer":"carrier"`, s.erase(t, "ada"))
	}

	s.must(t, "consumer", "pause", retrying.name)
	requirePending()
	refused := s.run(t, "consumer", "seek", retrying.name, "--to", "end", "--yes")
	assert.Contains(t, refused.Stderr, "skip up to 1 erasures")

	s.functions.behave("erase-ada", deadLetter)
	s.must(t, "consumer", "resume", retrying.name)
	s.awaitStatus(t, retrying.name, "it has a dead letter", hasDeadLetter)
	s.must(t, "dead-letters", "drop", retrying.name, "booking/ada")
	s.awaitIdle(t, retrying)
	requirePending()

	s.restoreBackup()
	s.awaitStatus(t, retrying.name, "the dropped erasure is a dead letter again", hasDeadLetter)
	s.functions.behave("erase-ada", succeed)
	s.must(t, "dead-letters", "retry", retrying.name)
	s.awaitIdle(t, retrying)
	assert.Contains(t, s.erase(t, "ada"), `"status":"complete"`)
}

// A release whose subscriber has no handler for erasures keeps them for a release that has the handler.
func TestARollbackSkipsNoErasure(t *testing.T) {
	s := newSystem(t)
	s.feed("ada")
	s.awaitDone(t, "ada")

	s.deploy("Forgotten")
	s.erase(t, "ada")
	s.feed("later")
	s.awaitEffects(t, retrying, "later", 1)
	s.awaitStatus(t, retrying.name, "nothing waits", func(got status) bool { return got.Waiting == 0 })

	s.deploy()
	require.Regexp(t, `"status":"pending".*"consumer":"carrier"`, s.erase(t, "ada"))

	s.must(t, "dead-letters", "retry", retrying.name)
	s.awaitCalls(t, retrying, "erase-ada", 1)
	s.awaitIdle(t, retrying)
	assert.Contains(t, s.erase(t, "ada"), `"status":"complete"`)
}

// A restore in the middle of a replay does not turn a corrected command into a duplicate.
func TestAReplayContinuesAfterARestore(t *testing.T) {
	s := newSystem(t)
	s.functions.behave("wrong", "a wrong text")
	s.feed("wrong")
	s.awaitDone(t, "wrong")

	s.functions.behave("wrong", succeed)
	s.pauseAll()
	forEach(t, immovable, func(t *testing.T, c consumer) {
		s.must(t, "consumer", "seek", c.name, "--to", "start", "--yes")
	})
	s.restoreBackup()
	s.resumeAll()

	forEach(t, immovable, func(t *testing.T, c consumer) {
		if c == outbound {
			s.awaitEffects(t, c, "wrong", 2)
			return
		}

		s.awaitCalls(t, c, "wrong", 2)
		s.awaitIdle(t, c)
		s.awaitEffects(t, c, "wrong", 1)
	})
}
