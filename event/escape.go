package event

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"
)

// escapeSequence matches one character of a key in a stream ID.
var escapeSequence = regexp.MustCompile(`_x[0-9A-F]{2,6}_`)

// likeEscape matches text that would read as an escape sequence, also if the underscore at its end only appears when
// the next character is escaped.
var likeEscape = regexp.MustCompile(`^_x[0-9A-F]{2,6}[^A-Za-z0-9.:-]`)

// StreamIDOf returns the stream ID for a key of another system, such as an article number. A character that an ID
// cannot have becomes "_x", its hexadecimal Unicode code point, and "_". So "BANK CHARGES" becomes "BANK_x20_CHARGES".
// A key that is a valid ID stays as it is, unless a part of it looks like such a sequence.
//
// Different keys of valid UTF-8 have different IDs, and [StreamID.Unescape] returns the key. The ID is invalid if the
// key is empty, or if the result has more than 128 bytes.
func StreamIDOf(key string) StreamID {
	hasOnlyDots := strings.Trim(key, ".") == ""
	var id strings.Builder
	id.Grow(len(key))
	for i, char := range key {
		isValid := char < utf8.RuneSelf && isStreamByte(byte(char)) && !hasOnlyDots
		if isValid && (char != '_' || !likeEscape.MatchString(key[i:])) {
			id.WriteRune(char)
		} else {
			fmt.Fprintf(&id, "_x%02X_", char)
		}
	}

	return StreamID(id.String())
}

// Unescape returns the key from which [StreamIDOf] has made the ID.
func (id StreamID) Unescape() string {
	return escapeSequence.ReplaceAllStringFunc(string(id), func(sequence string) string {
		codePoint, _ := strconv.ParseInt(strings.Trim(sequence, "_x"), 16, 32) // six digits always fit
		return string(rune(codePoint))
	})
}
