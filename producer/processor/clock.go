package processor

import (
	"time"

	"github.com/cqrsflow/cqrsflow/event"
)

// recordedTime returns the time to record for a command. localTime is the current time of this process, and brokerTime
// is when the broker received the command. causeTime is the time of the event that caused the command, if there is one.
//
// The result is normally localTime. It is moved forward if necessary, so that it is not before the partition's last
// event, and is after causeTime. Projections can therefore merge partitions by recorded time. The result is truncated
// to microseconds, which is the precision of all stores.
//
// The time of an earlier event is ignored if it is far ahead of both the local clock and the broker's clock. Such a
// time comes from a wrong clock. The wrong time would otherwise spread to all later events of the partition, and
// through reactors to other partitions.
func (p *partition) recordedTime(localTime, brokerTime, causeTime time.Time) time.Time {
	recorded := localTime.UTC().Truncate(time.Microsecond)
	for _, lowerBound := range [...]time.Time{p.overlay.recorded, causeTime.Add(time.Microsecond)} {
		if isPlausible(lowerBound, localTime, brokerTime) {
			recorded = latest(recorded, lowerBound.UTC().Truncate(time.Microsecond))
		}
	}

	return recorded
}

// isPlausible reports whether t is at most event.MaxClockSkew ahead of the local clock or of the broker's clock.
func isPlausible(t, localTime, brokerTime time.Time) bool {
	return t.Sub(latest(localTime, brokerTime)) <= event.MaxClockSkew
}

func latest(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}

	return a
}
