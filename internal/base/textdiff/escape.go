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

// isNotASCII excludes the ellipsis with which Excerpts marks omitted text.
func isNotASCII(r rune) bool { return r > '~' && r != '…' }

func isInvisible(r rune) bool {
	return !unicode.IsPrint(r) || r == brailleBlank ||
		unicode.In(r, unicode.Variation_Selector, unicode.Other_Default_Ignorable_Code_Point)
}

func escape(s string, needed func(rune) bool) string {
	var out strings.Builder
	for _, r := range s {
		if !needed(r) {
			out.WriteRune(r)
			continue
		}

		out.WriteString(strings.Trim(strconv.QuoteRuneToASCII(r), "'"))
	}

	return out.String()
}
