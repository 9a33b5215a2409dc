package record

import "time"

// Names interns strings that repeat in every record: types, content types and times. The zero value is ready to use. It
// is not safe for concurrent use. A nil *Names interns nothing.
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

func (l *lastTime) parse(b []byte) (time.Time, bool) {
	if l.size > 0 && string(l.text[:l.size]) == string(b) {
		return l.at, true
	}

	t, err := time.Parse(time.RFC3339Nano, unsafeString(b))
	if err != nil {
		return time.Time{}, false
	}

	t = t.UTC()
	if len(b) <= maxTime {
		l.at = t
		l.size = copy(l.text[:], b)
	}

	return t, true
}

// internLimit limits the table's size, in case the input contains arbitrary type names.
const internLimit = 256

func (n *Names) intern(b []byte) string {
	if n == nil {
		return string(b)
	}

	if s, ok := n.interned[string(b)]; ok {
		return s
	}

	s := string(b)
	if n.interned == nil {
		n.interned = map[string]string{}
	}
	if len(n.interned) < internLimit {
		n.interned[s] = s
	}

	return s
}
