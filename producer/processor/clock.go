package processor

import (
	"time"

	"github.com/cqrsflow/cqrsflow/event"
)

// recordedTime returns the time to record for a command that the broker received at the time taken: now, but not before
// the partition's last event, and after the event that caused the command, if there is one. So read models can merge
// partitions by it. It is truncated to microseconds, which is the precision of all stores.
//
// An earlier time that is far ahead of both this clock and the broker's is ignored. It comes from a wrong clock, and
// would otherwise be that of all later events of the partition, and of every partition that reacts to them.
func (p *partition) recordedTime(now, taken, cause time.Time) time.Time {
	at := now.UTC().Truncate(time.Microsecond)
	for _, least := range [...]time.Time{p.overlay.recorded, cause.Add(time.Microsecond)} {
		if isPlausible(least, now, taken) {
			at = latest(at, least.UTC().Truncate(time.Microsecond))
		}
	}

	return at
}

// isPlausible reports whether at least one of two clocks could have shown a time by now.
func isPlausible(t, now, taken time.Time) bool {
	return t.Sub(latest(now, taken)) <= event.MaxClockSkew
}

func latest(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}

	return a
}
