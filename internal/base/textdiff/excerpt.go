// Package textdiff shortens two texts so that their difference remains visible.
package textdiff

import "unicode/utf8"

const (
	// width is the approximate maximum length of an excerpt, in bytes.
	width = 100
	// lead is how many bytes an excerpt shows before the difference.
	lead = 40
)

// Excerpts returns the parts of a and b around their first difference. Omitted text is marked with "…". Short texts
// are returned unchanged.
func Excerpts(a, b string) (string, string) {
	prefixLen := 0
	for prefixLen < min(len(a), len(b)) && a[prefixLen] == b[prefixLen] {
		prefixLen++
	}

	from := 0
	if max(len(a), len(b)) > width {
		from = runeStart(a, max(prefixLen-lead, 0))
	}

	return excerpt(a, from), excerpt(b, from)
}

// excerpt returns about width bytes of s, starting at the given index, and marks omitted text with "…".
func excerpt(s string, from int) string {
	to := runeStart(s, min(from+width, len(s)))
	out := s[from:to]
	if from > 0 {
		out = "…" + out
	}
	if to < len(s) {
		out += "…"
	}

	return out
}

// runeStart moves an index back to the start of its character. It returns i if s is not valid UTF-8 there.
func runeStart(s string, i int) int {
	for at := i; at >= 0 && at > i-utf8.UTFMax; at-- {
		if at == len(s) || utf8.RuneStart(s[at]) {
			return at
		}
	}

	return i
}
