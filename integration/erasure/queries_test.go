//go:build full

package erasure_test

import (
	"net/url"
	"testing"
	"time"
)

// queriedGuests are the guests whose streams the queries ask for.
var queriedGuests = []guest{first, second, companion}

// querySearches returns one search for each kind of query, so that each kind must find the names before the erasure.
func querySearches() []search {
	ofStreams := func(suffix string) func(guest) []string {
		return func(g guest) []string { return []string{g.path() + suffix, g.bookingPath() + suffix} }
	}
	future := url.QueryEscape(time.Now().AddDate(1, 0, 0).Format(time.RFC3339))

	return []search{
		querySearch("items of lists", ofStreams("")),
		querySearch("lists and facets", func(g guest) []string {
			return []string{"/v1/guests?facets=email", "/v1/bookings?guestId=" + g.id}
		}),
		querySearch("history", ofStreams("/events")),
		querySearch("current states", ofStreams("/state")),
		querySearch("states at a version", ofStreams("/state?version=1")),
		querySearch("states at an effective time", ofStreams("/state?effectiveAt="+future)),
		querySearch("exports", func(g guest) []string { return []string{"/v1/personal-data/export?subject=" + g.id} }),
		{name: "states at a recorded time", find: (*system).findInEarliestStates, control: companion.name},
		{name: "commands and their repeats", find: (*system).findInCommands, control: companion.name},
		{name: "full-text search", find: (*system).findByFullTextSearch, control: companion.name},
	}
}

// querySearch returns a search of the responses to queries.
func querySearch(name string, pathsOf func(guest) []string) search {
	find := func(s *system, t *testing.T, texts []string) (findings []finding) {
		for _, g := range queriedGuests {
			for _, path := range pathsOf(g) {
				findings = append(findings, findIn(s.get(t, g.tenant, path).Body, texts, path, place{})...)
			}
		}

		return findings
	}
	return search{name: name, find: find, control: companion.name}
}

// findInEarliestStates searches the states as they were known when their first events were recorded.
func (s *system) findInEarliestStates(t *testing.T, texts []string) (findings []finding) {
	for _, g := range queriedGuests {
		for _, stream := range []string{g.path(), g.bookingPath()} {
			var item struct{ CreatedAt string }
			s.get(t, g.tenant, stream).Decode(t, &item)
			path := stream + "/state?recordedAt=" + url.QueryEscape(item.CreatedAt)
			findings = append(findings, findIn(s.get(t, g.tenant, path).Body, texts, path, place{})...)
		}
	}

	return findings
}

// findInCommands searches the response to a repeated command, and the queries for that command. Receipts admit the
// commands and the outcomes in Kafka, but the HTTP API must not show them.
func (s *system) findInCommands(t *testing.T, texts []string) (findings []finding) {
	for _, g := range queriedGuests {
		repeat := s.register(t, g)
		findings = append(findings, findIn(repeat.Body, texts, "the repeated registration of "+g.id, place{})...)

		var outcome struct{ CommandID string }
		repeat.Decode(t, &outcome)
		commands := g.path() + "/commands"
		for _, path := range []string{commands, commands + "/" + outcome.CommandID + "?content=true"} {
			findings = append(findings, findIn(s.get(t, g.tenant, path).Body, texts, path, place{})...)
		}
	}

	return findings
}

// findByFullTextSearch reports each match, because a match reveals a name even if the item no longer contains it.
func (s *system) findByFullTextSearch(t *testing.T, texts []string) (findings []finding) {
	for _, list := range []string{"/v1/guests", "/v1/bookings"} {
		for _, text := range texts {
			var page struct{ Total int }
			s.get(t, first.tenant, list+"?q="+text).Decode(t, &page)
			if page.Total > 0 {
				findings = append(findings, finding{text: text, location: list})
			}
		}
	}

	return findings
}
