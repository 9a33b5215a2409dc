package textdiff

import (
	"strconv"
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"
)

// brailleBlank is printable according to Unicode, but looks like a space.
const brailleBlank = '\u2800'

// Escape replaces the characters that a reader cannot see in a and b with escape sequences such as \u200b. If the
// texts differ only in their Unicode normalization, it escapes all characters outside of ASCII.
func Escape(a, b string) (string, string) {
	if norm.NFKC.String(a) == norm.NFKC.String(b) {
		return escape(a, isNotASCII), escape(b, isNotASCII)
	}

	return escape(a, isInvisible), escape(b, isInvisible)
}

// isNotASCII reports whether r is beyond printable ASCII. It returns false for the ellipsis, because Excerpts marks
// omitted text with that character.
func isNotASCII(r rune) bool { return r > '~' && r != '…' }

// isInvisible reports whether r has no visible form.
func isInvisible(r rune) bool {
	return !unicode.IsPrint(r) || r == brailleBlank ||
		unicode.In(r, unicode.Variation_Selector, unicode.Other_Default_Ignorable_Code_Point)
}

// escape replaces each character for which needsEscape returns true with its Go escape sequence.
func escape(s string, needsEscape func(rune) bool) string {
	var out strings.Builder
	for _, r := range s {
		if !needsEscape(r) {
			out.WriteRune(r)
			continue
		}

		out.WriteString(strings.Trim(strconv.QuoteRuneToASCII(r), "'"))
	}

	return out.String()
}
