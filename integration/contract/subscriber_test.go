//go:build integration || full

package contract_test

import (
	"maps"
	"net/http"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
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
	refused = s.drop(t, s.awaitDeadJob(t, retrying))
	assert.Equal(t, 1, refused.Code)
	assert.Contains(t, refused.Stdout+refused.Stderr, jobs.ErasureRefusal)
	requirePending()

	s.restoreBackup()
	s.awaitStatus(t, retrying.name, "the erasure is still a dead letter", hasDeadLetter)
	s.functions.behave("erase-ada", succeed)
	s.jobs().Apply(t, "retry", "--consumer", retrying.name)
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

	s.jobs().Apply(t, "retry", "--consumer", retrying.name)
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
	exempt := maps.Clone(immovable)
	exempt[reactor] = "its redo sends the commands at once"
	forEach(t, exempt, func(t *testing.T, c consumer) { s.requestReplay(t, c, longAgo) })
	s.restoreBackup()
	s.resumeAll()

	forEach(t, exempt, func(t *testing.T, c consumer) {
		if c == outbound {
			s.awaitEffects(t, c, "wrong", 2)
			return
		}

		s.awaitCalls(t, c, "wrong", 2)
		s.awaitIdle(t, c)
		s.awaitEffects(t, c, "wrong", 1)
	})
}
