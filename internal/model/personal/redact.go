package personal

import (
	"regexp"
	"strings"
)

// Redact removes the values that libraries and servers quote in their errors. Call it for a message about personal data
// that is logged or stored. Redact cannot recognize the values in an application's own messages.
func Redact(message string) string {
	for _, quote := range quotes {
		message = quote.pattern.ReplaceAllString(message, quote.replacement)
	}

	return postgresDataError.ReplaceAllStringFunc(message, func(serverError string) string {
		text, code, _ := strings.Cut(serverError, sqlStatePrefix)
		return postgresValue.ReplaceAllString(text, " …") + sqlStatePrefix + code
	})
}

// quotes describes where errors quote values. None of their sources offers an error without the value.
var quotes = []struct {
	pattern     *regexp.Regexp
	replacement string
}{
	// Package protojson reports a position and a reason. Only reasons that contain nothing but names are kept. An
	// unknown key counts as a name only if it looks like that of a field, because it may be meant as the key of a map.
	{
		regexp.MustCompile(`(?s)(\(line \d+:\d+\)): ` +
			`((?:unknown|duplicate) field(?: "[a-z]\w*")?|invalid value for \w+ field \w+|` +
			`invalid [\w.]+ value|invalid value|unexpected token|duplicate map key|invalid UTF-8)?.*`),
		"$1: $2 …",
	},
	// The path of a field error contains the keys of maps.
	{regexp.MustCompile(`\["(?:\\.|[^"\\])*"\]`), "[…]"},
	// Package pgx quotes an argument that does not fit its column.
	{regexp.MustCompile(`(?s)(failed to encode args\[\d+\]|unable to encode).*`), "$1"},
	// Elasticsearch quotes a value that does not fit its field.
	{regexp.MustCompile(`(?s) ?(Preview of field's value|The prefix of the first immense term).*`), ""},
}

const sqlStatePrefix = " (SQLSTATE "

var (
	// postgresDataError matches PostgreSQL's data exceptions, such as an invalid number. Its other errors have values
	// only in their details, which package pgx does not print.
	postgresDataError = regexp.MustCompile(`(?s)ERROR: .* \(SQLSTATE 22\w{3}\)`)
	postgresValue     = regexp.MustCompile(`(?s) ".*`)
)
