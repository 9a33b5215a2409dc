package projection

import (
	"bytes"
	"strings"
	"unicode/utf8"
)

// CleanText replaces U+0000 and invalid UTF-8, which PostgreSQL's text and jsonb cannot store, by the replacement
// character U+FFFD.
func CleanText(s string) string {
	if utf8.ValidString(s) && strings.IndexByte(s, 0) < 0 {
		return s
	}

	return strings.ReplaceAll(strings.ToValidUTF8(s, "\uFFFD"), "\x00", "\uFFFD")
}

// CleanJSON is like CleanText, but for JSON text, where U+0000 appears as the escape sequence \u0000. It may modify the
// slice that it receives.
func CleanJSON(text []byte) []byte {
	const escaped, instead = `\u0000`, `\ufffd`
	if !bytes.Contains(text, []byte(escaped)) {
		return text
	}

	for i := 0; i < len(text); i++ {
		if text[i] != '\\' {
			continue
		}
		if bytes.HasPrefix(text[i:], []byte(escaped)) {
			copy(text[i:], instead)
		}

		i++ // skip the escaped character, which may be a backslash
	}

	return text
}
