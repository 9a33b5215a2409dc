package bounded

import "strings"

// Clip shortens untrusted text for an error message.
func Clip[T ~string | ~[]byte](text T) string {
	const maxBytes = 64
	if len(text) > maxBytes {
		return string(text[:maxBytes]) + "…"
	}

	return string(text)
}

// Bytes returns a text with at most limit bytes unchanged, and otherwise the valid UTF-8 in its first limit bytes.
func Bytes(text string, limit int) string {
	if len(text) <= limit {
		return text
	}

	return strings.ToValidUTF8(text[:limit], "")
}

// Abbreviate is like [Bytes], but appends an ellipsis to a text that it has cut.
func Abbreviate(text string, limit int) string {
	if len(text) <= limit {
		return text
	}

	return Bytes(text, limit) + "…"
}

// Runes returns the beginning of a text, with at most limit runes.
func Runes(text string, limit int) string {
	if len(text) <= limit {
		return text
	}

	for i := range text {
		if limit == 0 {
			return text[:i]
		}

		limit--
	}

	return text
}
