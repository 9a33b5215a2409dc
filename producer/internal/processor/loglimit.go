package processor

import "time"

// linesPerMinute is how many log lines of one kind a logLimiter allows in a minute.
const linesPerMinute = 10

// logLimiter limits the rate of each kind of log line. The zero value is ready to use. It is not safe for concurrent
// use.
type logLimiter struct {
	kinds map[string]*lineCount
}

// lineCount counts the lines of one kind that were written since a time, and those that were omitted since the last.
type lineCount struct {
	since            time.Time
	written, omitted int
}

// allow reports whether a line may be written, and if so, how many lines of its kind were omitted before it.
func (l *logLimiter) allow(kind string, now time.Time) (omitted int, isAllowed bool) {
	if l.kinds == nil {
		l.kinds = map[string]*lineCount{}
	}

	count := l.kinds[kind]
	if count == nil {
		count = &lineCount{}
		l.kinds[kind] = count
	}

	if now.Sub(count.since) >= time.Minute {
		count.since = now
		count.written = 0
	}
	if count.written == linesPerMinute {
		count.omitted++
		return 0, false
	}

	count.written++
	omitted = count.omitted
	count.omitted = 0
	return omitted, true
}
