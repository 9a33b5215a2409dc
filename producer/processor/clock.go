package processor

import (
	"time"

	"github.com/cqrsflow/cqrsflow/event"
)

// recordedTime returns the time to record for a command that the broker received at the time received. The result is
// now, but not before the partition's last event, and after the event that caused the command, if there is one.
// Projections can therefore merge partitions by recorded time. The result is truncated to microseconds, which is the
// precision of all stores.
//
// The time of an earlier event is ignored if it is far ahead of both the local clock and the broker's clock. Such a
// time comes from a wrong clock. It would otherwise spread to all later events of the partition, and of every partition
// that reacts to them.
func (p *partition) recordedTime(now, received, cause time.Time) time.Time {
	at := now.UTC().Truncate(time.Microsecond)
	for _, lowerBound := range [...]time.Time{p.overlay.recorded, cause.Add(time.Microsecond)} {
		if isPlausible(lowerBound, now, received) {
			at = latest(at, lowerBound.UTC().Truncate(time.Microsecond))
		}
	}

	return at
}

// isPlausible reports whether t is at most event.MaxClockSkew ahead of the local clock or of the broker's clock.
func isPlausible(t, now, received time.Time) bool {
	return t.Sub(latest(now, received)) <= event.MaxClockSkew
}

func latest(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}

	return a
}
