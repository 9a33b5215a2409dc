//go:build integration || full

package pipeline

import (
	"net/http"
	"net/url"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/tidwall/gjson"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
)

func TestIndexOfEvents(t *testing.T) {
	s := newSystem(t, "STAYS_VERSION=none")
	process := s.Serve(t, allRoles)
	process.AwaitReady(t)
	found := func(t *testing.T, after ...string) []string {
		t.Helper()
		response := s.get(t, harness.Query("/v1/ledger", "body", `{"size": 100}`), after...)
		require.Equal(t, http.StatusOK, response.Status, response.String())

		var ids []string
		for _, id := range gjson.Get(gjson.ParseBytes(response.Body).Str, "hits.hits.#._id").Array() {
			ids = append(ids, id.Str)
		}

		slices.Sort(ids)
		return ids
	}

	// foundDespite waits until the index has dead-lettered a command, and then searches without its position.
	foundDespite := func(t *testing.T, after string) []string {
		t.Helper()
		response := s.get(t, "/v1/ledger", after)
		require.Equal(t, http.StatusServiceUnavailable, response.Status, response.String())
		require.Contains(t, response.String(), "could not apply the command")
		return found(t)
	}

	t.Run("an event has none, one or several documents", func(t *testing.T) {
		s.book(t, "a", "ada", 3)
		s.book(t, "a", "ada", 4)
		after := s.book(t, "a", "ada", 5)
		assert.Equal(t, []string{"acme/booking/a@2.0", "acme/booking/a@3.0", "acme/booking/a@3.1"}, found(t, after))
	})

	t.Run("a late batch cannot restore the documents of a deleted stream", func(t *testing.T) {
		const id = "acme/booking/a@3.1"
		document := s.awaitLedger(t)[id]
		s.book(t, "ab", "ada", 1) // Its ID begins with that of the deleted stream.
		kept := s.awaitLedger(t)
		require.Contains(t, kept, "acme/booking/ab@1.0")
		assert.Equal(t, []string{"acme/booking/ab@1.0"}, found(t, s.send(t, "bookings/a/anonymize", "{}")))

		path := "/" + s.activeIndex(t, "ledger") + "/_doc/" + url.PathEscape(id)
		_, err := s.tryElasticsearch(t, http.MethodPut, path+"?version_type=external_gte&version=1", document)
		assert.ErrorContains(t, err, "version_conflict")
	})

	t.Run("an erasure neither changes the index nor waits for it", func(t *testing.T) {
		s.register(t, "ada", "lovelace", "uk")
		before := s.awaitLedger(t)
		assert.Contains(t, before["acme/guest/ada@1.0"], `"name":"","country":"uk"`)

		s.Must(t, "consumer", "pause", "ledger")
		receipt := s.Must(t, "personal-data", "erase", "ada", "--tenant", "acme", "--yes", "--json", "--wait", "50s")
		assert.NotContains(t, receipt.Stdout, "ledger")
		s.Must(t, "consumer", "resume", "ledger")
		assert.Equal(t, before, s.awaitLedger(t))
	})

	t.Run("verify does not claim to have compared it", func(t *testing.T) {
		assert.Regexp(t, `ledger.*NOT COMPARED: an index of events`, s.Must(t, "verify").Stdout)
	})

	t.Run("a failing event is a dead letter, and other streams continue", func(t *testing.T) {
		s.Must(t, "consumer", "pause", "ledger") // Both events of the first stream are then in one batch.
		s.book(t, "rejected", "bea", 1001)
		s.book(t, "rejected", "bea", 1)
		s.Must(t, "consumer", "resume", "ledger")
		foundDespite(t, s.book(t, "rejected", "bea", 3))
		s.book(t, "panics", "bea", 1002)

		ids := found(t, s.book(t, "fine", "bea", 1))
		assert.Contains(t, ids, "acme/booking/fine@1.0")
		assert.NotContains(t, ids, "acme/booking/rejected@1.0", "the accepted document of the rejected event")
		assert.NotContains(t, ids, "acme/booking/rejected@2.0", "the document of the blocked event")

		reasons := map[event.StreamKey]string{}
		for _, job := range s.Jobs().Await(t, 2, "--state", "dead") {
			reasons[job.Stream] = job.Error
		}
		assert.Contains(t, reasons["acme/rejected"], "failed to parse field [price]")
		assert.Contains(t, reasons["acme/panics"], "the documents cannot be built")
		s.Jobs().Await(t, 2, "--state", "blocked")
	})

	t.Run("a deletion does not wait behind a dead letter", func(t *testing.T) {
		s.book(t, "deleted", "bea", 1)
		require.Contains(t, foundDespite(t, s.book(t, "deleted", "bea", 1002)), "acme/booking/deleted@1.0")
		after := s.send(t, "bookings/deleted/anonymize", "{}")
		assert.NotContains(t, foundDespite(t, after), "acme/booking/deleted@1.0")
	})

	t.Run("known dead letters do not prevent a rebuild", func(t *testing.T) {
		s.book(t, "rejected", "bea", 1001) // The rebuild sends it in one batch with the stream's first dead letter.
		s.Must(t, "projection", "rebuild", "ledger")
	})

	t.Run("a higher version indexes the events again", func(t *testing.T) {
		former := s.activeIndex(t, "ledger")
		process.Terminate(t)
		s.Configure("LEDGER_VERSION=2")
		s.Serve(t, allRoles).AwaitReady(t)
		assert.Contains(t, s.awaitLedger(t), "acme/booking/rejected@1.1")
		assert.NotEqual(t, former, s.activeIndex(t, "ledger"))
	})
}

// An index keeps its name, but gets its documents from the events of a shared aggregate instead of the states of a
// tenant's aggregate.
func TestIndexOfStatesBecomesAnIndexOfEvents(t *testing.T) {
	s := newSystem(t)
	process := s.Serve(t, allRoles)
	process.AwaitReady(t)
	s.book(t, "a", "ada", 5)
	s.awaitAgreement(t)
	process.Terminate(t)

	s.Configure("STAYS_SOURCE=profiles")
	unchanged := s.Serve(t, "project")
	assert.Equal(t, 1, unchanged.Exit(t))
	assert.Contains(t, unchanged.Stderr.String(), "raise its Version")

	s.Configure("STAYS_VERSION=2")
	s.Serve(t, "command,api").AwaitReady(t)
	response := s.get(t, "/v1/stays")
	assert.Equal(t, http.StatusServiceUnavailable, response.Status, "the former index has tenants: %s", response)

	s.Serve(t, "project").AwaitReady(t)
	after := s.send(t, "profiles/ada/link", `{"guestId": "printer"}`)
	assert.Contains(t, s.get(t, "/v1/stays", after).String(), "profile/ada@1.0")
}
