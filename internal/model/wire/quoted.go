package wire

import "strings"

// The IETF draft of the header Idempotency-Key writes a key as a string of RFC 9651: in quotes, and with a backslash
// before each quote and backslash. Most clients send the bare key. Both spellings are one key.
//
// A command keeps its ID as it was sent, in the log and in the deduplication window, and whoever looks for an ID tries
// both spellings. If the quotes were removed instead, a release that compares IDs exactly would miss the retry of a
// quoted key, during a rolling update or after a rollback.

// UnquoteKey returns the bare spelling of an idempotency key in quotes. It reports false for any other key, and if the
// result would be in quotes again, because it would then be a spelling of another key.
func UnquoteKey(key string) (bare string, ok bool) {
	bare, ok = unquote(key)
	if _, isNested := unquote(bare); !ok || isNested {
		return "", false
	}

	return bare, true
}

// AppendOtherSpelling appends the bare spelling of a command ID in quotes, or the quoted spelling of a bare ID. It
// reports false if there is none. A permanent ID has only one spelling, so that no client can use it up or get its
// outcome by sending it in quotes.
func AppendOtherSpelling(b []byte, id string) (_ []byte, ok bool) {
	if _, isQuoted := unquote(id); isQuoted {
		bare, ok := UnquoteKey(id)
		if !ok || IsPermanentID(bare) {
			return b, false
		}

		return append(b, bare...), true
	}

	if IsPermanentID(id) {
		return b, false
	}

	b = append(b, '"')
	for i := range len(id) {
		if needsEscape(id[i]) {
			b = append(b, '\\')
		}

		b = append(b, id[i])
	}

	return append(b, '"'), true
}

// unquote parses a string of RFC 9651 that is not empty. It allocates only if the string has escapes.
func unquote(text string) (content string, ok bool) {
	if len(text) <= len(`""`) || text[0] != '"' || text[len(text)-1] != '"' {
		return "", false
	}

	escaped := text[1 : len(text)-1]
	if !strings.ContainsAny(escaped, `"\`) {
		return escaped, true
	}

	var b []byte
	for i := 0; i < len(escaped); i++ {
		isEscape := escaped[i] == '\\'
		if isEscape {
			i++
		}
		if i == len(escaped) || needsEscape(escaped[i]) != isEscape {
			return "", false
		}

		b = append(b, escaped[i])
	}

	return string(b), true
}

func needsEscape(c byte) bool { return c == '"' || c == '\\' }
