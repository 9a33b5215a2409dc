package record

import "time"

// Names is a cache for values that repeat in many records: type names, content types and times. Parsing reuses
// (interns) a cached value instead of allocating it again. The zero value is ready to use. It is not safe for
// concurrent use. A nil *Names interns nothing.
type Names struct {
	interned map[string]string
	// recorded and effective are the last times read. Many consecutive records have the same ones.
	recorded, effective lastTime
}

// lastTime is the last time that was read from a header, with its text.
type lastTime struct {
	at   time.Time
	text [maxTime]byte
	size int
}

// recordedTime parses the time when a record was written.
func (n *Names) recordedTime(b []byte) (time.Time, bool) {
	if n == nil {
		n = &Names{}
	}

	return n.recorded.parse(b)
}

// effectiveTime parses the time when an event happened.
func (n *Names) effectiveTime(b []byte) (time.Time, bool) {
	if n == nil {
		n = &Names{}
	}

	return n.effective.parse(b)
}

// parse parses an RFC 3339 time, and reports whether it is valid. It reuses the last result if the text is the same.
func (l *lastTime) parse(text []byte) (time.Time, bool) {
	if l.size > 0 && string(l.text[:l.size]) == string(text) {
		return l.at, true
	}

	parsed, err := time.Parse(time.RFC3339Nano, unsafeString(text))
	if err != nil {
		return time.Time{}, false
	}

	parsed = parsed.UTC()
	if len(text) <= maxTime {
		l.at = parsed
		l.size = copy(l.text[:], text)
	}

	return parsed, true
}

// internLimit is the maximum number of interned strings. Without a limit, records with arbitrary type names could fill
// the memory.
const internLimit = 256

// intern returns b as a string. It allocates only if the string is not in the cache.
func (n *Names) intern(b []byte) string {
	if n == nil {
		return string(b)
	}

	if text, ok := n.interned[string(b)]; ok {
		return text
	}

	text := string(b)
	if n.interned == nil {
		n.interned = map[string]string{}
	}
	if len(n.interned) < internLimit {
		n.interned[text] = text
	}

	return text
}
