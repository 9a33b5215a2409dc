package usercode

import (
	"fmt"
	"regexp"
)

// This file removes quoted values from the errors and panics of the application's code.
//
// Parsers and servers quote their input, as in `parsing time "1980-02-30"`. The input may be personal data, and an
// erasure reaches neither logs nor the reasons of dead letters. The application's author does not write these texts,
// and rarely notices them. A value without quotes cannot be recognized.

// rules are applied in order. Each replaces the text between its groups "before" and "after".
var rules = []*regexp.Regexp{
	// pgx and encoding/json print values without quotes.
	regexp.MustCompile(`(?s)(?P<before>unable to encode |cannot unmarshal number ).+?(?P<after> into )`),
	// PostgreSQL does not escape the quotes within a value.
	regexp.MustCompile(`(?s)(?P<before>ERROR: [^"]*").*(?P<after>"[^"]*\(SQLSTATE 22)`),
}

// quoted matches a quoted value, with the word before it. The closing quote is missing if the text was truncated. A
// single quote after a letter is an apostrophe.
var quoted = regexp.MustCompile(`(?s)(\w+ )?("(?:[^"\\]|\\.)*"?|\B'.*?'\B|` + "`[^`]*`)")

// namesSchema contains the words after which quotes contain a name from the program, and not a value.
var namesSchema = map[string]bool{"column ": true, "constraint ": true, "relation ": true, "table ": true}

// operatorCommands contains the quoted commands of cqrsflow that the reasons of dead letters recommend.
var operatorCommands = map[string]bool{"`stream show`": true}

// Redact returns a message with "…" in place of each quoted value.
func Redact(message string) string {
	for _, rule := range rules {
		message = rule.ReplaceAllString(message, "${before}…${after}")
	}

	return quoted.ReplaceAllStringFunc(message, func(match string) string {
		groups := quoted.FindStringSubmatch(match)
		word, value := groups[1], groups[2]
		if namesSchema[word] || operatorCommands[value] {
			return match
		}

		return word + `"…"`
	})
}

// RedactPanic returns the value of a panic as a message without quoted values.
func RedactPanic(value any) string { return Redact(fmt.Sprint(value)) }

// RedactError returns an error that wraps err, and whose message has no quoted values. It returns nil if err is nil.
func RedactError(err error) error {
	if err == nil {
		return nil
	}

	return &redacted{err}
}

type redacted struct{ err error }

func (r *redacted) Error() string { return Redact(r.err.Error()) }
func (r *redacted) Unwrap() error { return r.err }
