package pages

import (
	"regexp"
	"strings"
)

// connectionFailure matches the errors of requests that a server has not responded to.
var connectionFailure = regexp.MustCompile(`cannot be reached|does not respond|dial tcp|unable to dial|` +
	`connection (refused|reset)|failed to connect|i/o timeout|deadline exceeded|\bEOF\b`)

// serverTerms has the terms by which an error identifies its server. The first match counts, because an error of a
// search index can also mention its consumer group.
var serverTerms = []struct {
	server string
	terms  *regexp.Regexp
}{
	{"Elasticsearch", regexp.MustCompile(`Elasticsearch`)},
	{"PostgreSQL", regexp.MustCompile("PostgreSQL|failed to connect to `")},
	{"Kafka", regexp.MustCompile(`Kafka|unable to dial|consumer group|list the ends? of`)},
}

// briefReason converts the text of an error into a clause that can be part of a sentence. The API has only the text,
// which is often a chain of wrapped errors. The result is empty for a chain that is no outage of a known server.
func briefReason(text string) string {
	if !strings.Contains(text, ": ") {
		return text
	}
	if !connectionFailure.MatchString(text) {
		return ""
	}

	for _, candidate := range serverTerms {
		if candidate.terms.MatchString(text) {
			return candidate.server + " cannot be reached"
		}
	}

	return ""
}

// withReason appends the brief reason of an error to a statement, if there is such a reason.
func withReason(statement, errorText string) string {
	if reason := briefReason(errorText); reason != "" {
		return statement + ": " + reason
	}

	return statement
}
