//go:build integration || full

package pipeline

import (
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/tidwall/gjson"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// guestsFound returns the IDs that a full-text search finds.
func (s system) guestsFound(t *testing.T, params string, headers ...string) string {
	t.Helper()
	response := s.get(t, "/v1/guests?"+params, headers...)
	require.Equal(t, http.StatusOK, response.Status, response.String())
	return gjson.GetBytes(response.Body, "items.#.id").Raw
}

func TestIndexesSurviveOperators(t *testing.T) {
	s := newSystem(t)
	s.Serve(t, allRoles).AwaitReady(t)
	all := func() string {
		return s.activeIndex(t, "stays") + "," + s.activeIndex(t, "guests_search") + "," + s.activeIndex(t, "ledger")
	}
	add := func(t *testing.T, id string) (after string) {
		s.book(t, id, id, 5)
		return s.register(t, id, "printer", "open")
	}
	add(t, "a")
	s.awaitAgreement(t)

	t.Run("a full disk", func(t *testing.T) {
		s.elasticsearch(t, http.MethodPut, "/"+all()+"/_settings", `{"index.blocks.read_only_allow_delete": true}`)
		after := s.register(t, "a", "printer", "closed")

		assert.Equal(t, `["a"]`, s.guestsFound(t, "q=printer&country=closed", after))
		assert.Equal(t, `[]`, s.guestsFound(t, "q=printer&country=open"))
		assert.Equal(t, `["a"]`, s.guestsFound(t, "q=printer&country=closed"))
		for _, path := range []string{"/v1/stays", "/v1/ledger"} {
			poll.Until(t, path+" has the reason", func() bool {
				response := s.get(t, path)
				return response.Status == http.StatusServiceUnavailable &&
					strings.Contains(response.String(), "does not accept changes")
			})
		}

		s.elasticsearch(t, http.MethodPut, "/"+all()+"/_settings", `{"index.blocks.read_only_allow_delete": null}`)
		assert.Equal(t, "closed", s.awaitAgreement(t)["acme/a"].Country)
		assert.Equal(t, http.StatusOK, s.get(t, "/v1/ledger").Status)
	})

	t.Run("a closed index", func(t *testing.T) {
		indexes := all()
		s.elasticsearch(t, http.MethodPost, "/"+indexes+"/_close", "")
		assert.Equal(t, `["a"]`, s.guestsFound(t, "q=printer"))
		assert.Equal(t, http.StatusServiceUnavailable, s.get(t, "/v1/stays").Status)
		assert.Contains(t, s.guestsFound(t, "q=printer", add(t, "b")), `"b"`)

		s.elasticsearch(t, http.MethodPost, "/"+indexes+"/_open", "")
		assert.Contains(t, s.awaitAgreement(t), "acme/b")
		assert.Equal(t, indexes, all(), "the indexes are kept")
	})

	t.Run("a setting that rejects every document", func(t *testing.T) {
		s.elasticsearch(t, http.MethodPut, "/"+all()+"/_settings", `{"index.default_pipeline": "missing"}`)
		add(t, "c")
		poll.Until(t, "a write fails", func() bool { return s.get(t, "/v1/stays").Status != http.StatusOK })

		s.elasticsearch(t, http.MethodPut, "/"+all()+"/_settings", `{"index.default_pipeline": null}`)
		assert.Contains(t, s.awaitAgreement(t), "acme/c")
	})

	t.Run("removed aliases", func(t *testing.T) {
		s.elasticsearch(t, http.MethodDelete, "/"+all()+"/_alias/*", "")
		add(t, "d")
		assert.Contains(t, s.awaitAgreement(t), "acme/d")
	})

	t.Run("a restored snapshot", func(t *testing.T) {
		const wait = "?wait_for_completion=true"
		s.elasticsearch(t, http.MethodPut, "/_snapshot/~", `{"type": "fs", "settings": {"location": "~"}}`)
		s.elasticsearch(t, http.MethodPut, "/_snapshot/~/old"+wait, `{"indices": "~-*", "include_global_state": false}`)
		add(t, "e")
		s.awaitAgreement(t)

		_, err := s.tryElasticsearch(t, http.MethodPost, "/_snapshot/~/old/_restore"+wait,
			`{"rename_pattern": "(.+)", "rename_replacement": "copy-$1"}`)
		require.ErrorContains(t, err, "more than one write index", "a copy must not get the aliases")

		s.elasticsearch(t, http.MethodPost, "/"+all()+"/_close", "")
		s.elasticsearch(t, http.MethodPost, "/_snapshot/~/old/_restore"+wait, "")
		assert.Contains(t, s.awaitAgreement(t), "acme/e")
		assert.Contains(t, s.guestsFound(t, "q=printer"), `"e"`)
	})

	t.Run("lost writes, as after a disk was restored", func(t *testing.T) {
		s.elasticsearch(t, http.MethodPost, "/"+s.activeIndex(t, "stays")+"/_bulk", `{"delete": {"_id": "acme/e"}}
			{"delete": {"_id": "checkpoint booking 0"}}
			{"delete": {"_id": "checkpoint booking 1"}}`+"\n")
		s.elasticsearch(t, http.MethodPost, "/"+s.activeIndex(t, "ledger")+"/_bulk",
			`{"delete": {"_id": "acme/booking/e@1.0"}}
			{"delete": {"_id": "checkpoint booking 0"}}
			{"delete": {"_id": "checkpoint booking 1"}}`+"\n")
		assert.Contains(t, s.awaitAgreement(t), "acme/e")
	})

	t.Run("verify finds documents that were changed by hand", func(t *testing.T) {
		documents := "/" + s.activeIndex(t, "stays") + "/_doc/"
		version := gjson.GetBytes(s.elasticsearch(t, http.MethodGet, documents+"acme%2Fb", "").Body, "_version").Raw
		s.elasticsearch(t, http.MethodDelete, documents+"acme%2Fa", "")
		s.elasticsearch(t, http.MethodPut, documents+"acme%2Fb?version_type=external_gte&version="+version, `{"price": 9}`)
		s.elasticsearch(t, http.MethodPut, documents+"extra", `{"price": 9}`)
		s.elasticsearch(t, http.MethodPut, "/"+s.activeIndex(t, "guests_search")+"/_doc/acme%2Fguest%2Fc", `{}`)

		assert.Equal(t, 1, s.CLI(t, "verify", "stays").Code)
		report := s.Must(t, "verify", "--heal").Stdout
		for _, want := range []string{
			"acme/a: it is missing", "acme/b: it is not the result", "extra: there is no such stream",
			"acme/guest/c: it has the version 2 instead of 1",
		} {
			assert.Contains(t, report, want)
		}

		s.awaitAgreement(t)
	})
}

func TestTheOrderOfTextsIgnoresTheCollationOfTheDatabase(t *testing.T) {
	s := newSystem(t)
	harness.Exec(t, s.Servers.Postgres, "DROP DATABASE "+s.Prefix)
	harness.Exec(t, s.Servers.Postgres,
		"CREATE DATABASE "+s.Prefix+" TEMPLATE template0 ENCODING UTF8 LOCALE_PROVIDER icu ICU_LOCALE 'en-US'")
	s.Serve(t, allRoles).AwaitReady(t)
	s.activeIndex(t, "guests_search")
	s.register(t, "zoe", "printer", "Zoe")
	after := s.register(t, "apple", "printer", "apple")

	assert.Equal(t, `["zoe","apple"]`, s.guestsFound(t, "sort=country", after))
	assert.Equal(t, `["zoe","apple"]`, s.guestsFound(t, "sort=country&q=printer", after))
}
