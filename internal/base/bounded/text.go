package bounded

// Clip shortens untrusted text for an error message.
func Clip[T ~string | ~[]byte](text T) string {
	const maxBytes = 64
	if len(text) > maxBytes {
		return string(text[:maxBytes]) + "…"
	}

	return string(text)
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
