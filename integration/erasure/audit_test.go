//go:build full

package erasure_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/extras/personaldata"
	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/planted"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// search looks for texts in one kind of storage.
type search struct {
	name string
	find func(s *system, t *testing.T, texts []string) []finding
	// control is a text that the search must always find. A search that reads nothing therefore fails.
	control string
	// neverHasNames is true if the storage has no names even before an erasure.
	neverHasNames bool
	// isDelayed is true if the storage loses the names in the background, shortly after the erasure.
	isDelayed bool
}

var elasticsearch = search{name: "Elasticsearch", find: (*system).findInElasticsearch, control: companion.name}

var searches = slices.Concat([]search{
	{name: "Kafka", find: (*system).findInKafka, control: country},
	{name: "PostgreSQL", find: (*system).findInPostgres, control: companion.name},
	elasticsearch,
	{name: "local stores", find: (*system).findInLocalStores, control: companion.name, isDelayed: true},
	{name: "live queries", find: (*system).findInLiveQueries, control: companion.name},
	{name: "logs", find: (*system).findInLogs, control: debugLevel, neverHasNames: true},
	{name: "backups", find: (*system).findInBackups, control: country, neverHasNames: true},
}, querySearches())

// finding is a text that a search has found.
type finding struct {
	text string
	// location is a topic, a table, an index, a file or a URL.
	location string
	place    place
}

// place is the entry that a receipt needs to admit a finding. It is zero if no receipt can admit the finding.
type place struct {
	name string
	// description is the beginning of the entry's description.
	description string
}

// findIn returns the texts that data contains, also in hexadecimal or in base64.
func findIn(data []byte, texts []string, location string, place place) (findings []finding) {
	values := planted.Values{}
	for _, text := range texts {
		values.Add(text, []byte(text))
	}

	for _, text := range values.In(data) {
		findings = append(findings, finding{text: text, location: location, place: place})
	}

	return findings
}

// locationsOf returns the locations in which a text was found.
func locationsOf(findings []finding, text string) (locations []string) {
	for _, f := range findings {
		if f.text == text {
			locations = append(locations, f.location)
		}
	}

	return locations
}

// erasure is an erased guest, with the places that the receipt lists.
type erasure struct {
	guest
	remains []personaldata.Remainder
}

// erase erases a guest on the command line, and requires a complete receipt.
func (s *system) erase(t *testing.T, g guest) erasure {
	t.Helper()
	var receipt personaldata.Receipt
	require.NoError(t, json.Unmarshal([]byte(s.cli(t, g.eraseCommand()...)), &receipt))
	require.Equal(t, personaldata.StatusComplete, receipt.Status)
	return erasure{guest: g, remains: receipt.Remains}
}

func (e *erasure) admits(p place) bool {
	return slices.ContainsFunc(e.remains, func(r personaldata.Remainder) bool {
		return r.Place == p.name && strings.HasPrefix(r.Description, p.description)
	})
}

// expire removes a kind of place from the receipt.
func (e *erasure) expire(name string) {
	e.remains = slices.DeleteFunc(e.remains, func(r personaldata.Remainder) bool { return r.Place == name })
}

// checkFindable checks that the searches and the keys reveal the name of a guest who has not been erased.
func (s *scenario) checkFindable(t *testing.T, g guest) {
	t.Run(g.id, func(t *testing.T) {
		for _, search := range searches {
			t.Run(search.name, func(t *testing.T) {
				findings := search.find(s.system, t, []string{g.name, search.control})
				assert.NotEmpty(t, locationsOf(findings, search.control), "the control text %q", search.control)
				if search.neverHasNames {
					assert.Empty(t, locationsOf(findings, g.name))
				} else {
					assert.NotEmpty(t, locationsOf(findings, g.name))
				}
			})
		}

		t.Run("keys", func(t *testing.T) {
			ciphertexts := ciphertextsOf(t, s.events(t), g)
			require.NotEmpty(t, ciphertexts)
			assert.Len(t, decryptAll(ciphertexts, s.keysInTable(t)), len(ciphertexts), "with the table")
			assert.Len(t, decryptAll(ciphertexts, s.keysInFile(t)), len(ciphertexts), "with the key file")
		})
	})
}

// audit checks that the erased names are gone, and that everything else is intact. It takes a backup, because the
// receipts admit the keys in the key file until then.
func (s *scenario) audit(t *testing.T) {
	t.Run("keys in the table", func(t *testing.T) { s.tryKeys(t, s.keysInTable(t)) })
	s.backUp(t)
	t.Run("keys in the key file", func(t *testing.T) { s.tryKeys(t, s.keysInFile(t)) })

	for _, search := range searches {
		t.Run(search.name, func(t *testing.T) {
			check := func() error { return s.checkGone(t, search) }
			if search.isDelayed {
				assert.NoError(t, poll.Try(harness.Timeout, check))
			} else {
				assert.NoError(t, check())
			}
		})
	}

	t.Run("other data is intact", s.checkIntact)
	t.Run("sums are unchanged", s.checkSums)
}

// checkGone returns an error if a search finds an erased name in a place that its receipt does not list.
func (s *scenario) checkGone(t *testing.T, search search) error {
	texts := []string{search.control}
	for _, erased := range s.erasures {
		texts = append(texts, erased.name)
	}

	findings := search.find(s.system, t, texts)
	if len(locationsOf(findings, search.control)) == 0 {
		return fmt.Errorf("the search does not find the control text %q", search.control)
	}

	var errs []error
	for _, erased := range s.erasures {
		for _, f := range findings {
			switch {
			case f.text != erased.name:
			case erased.admits(f.place):
				t.Logf("%s is in %s, as the receipt says (%s)", f.text, f.location, f.place.name)
			default:
				errs = append(errs, fmt.Errorf("%s is in %s, which the receipt does not list", f.text, f.location))
			}
		}
	}

	return errors.Join(errs...)
}
