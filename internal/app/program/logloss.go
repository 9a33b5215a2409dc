package program

import (
	"time"
)

// LogLoss describes the events that the log lacks after `cqrsflow recover`.
type LogLoss struct {
	// Copied is true if the log is a mirror's copy.
	Copied bool
	// Since is a time before which no event is lost. It is zero if a partition has lost all its events.
	Since time.Time
	// LastEvent is the time of the latest remaining event of the affected partitions. It is zero if there is none.
	LastEvent time.Time
}

// mirrorLag is how far a repetition should begin before the last intact event. It covers a mirror and consumers that
// were behind.
const mirrorLag = time.Hour

// RepeatFrom returns a time from which a repetition should cover all lost work, or the zero time if none is known. For
// a copy, it is a full hour.
func (l LogLoss) RepeatFrom() time.Time {
	switch {
	case l.Copied && !l.LastEvent.IsZero():
		return l.LastEvent.Add(-mirrorLag).Truncate(time.Hour)
	case !l.Copied && !l.Since.IsZero():
		return l.Since.Add(-mirrorLag)
	default:
		return time.Time{}
	}
}
