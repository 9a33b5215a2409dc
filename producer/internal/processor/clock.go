package processor

import (
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/base/clock"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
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

// deadlineTime returns the time with which the deadline of a command is compared. That is the recorded time, unless the
// broker's clock was far behind it when the command arrived. A wrong clock, or a stream that was written with one, must
// not let a deadline fire early.
func deadlineTime(own clock.Clock, command *kgo.Record, recorded time.Time) time.Time {
	limit := own.At(receivedAt(command, time.Now())).Add(wire.MaxClockSkew)
	if recorded.After(limit) {
		return limit
	}

	return recorded
}

// delayedSince returns wire.Outcome.Received for a command with the given recorded time.
func delayedSince(own clock.Clock, command *kgo.Record, recorded time.Time) time.Time {
	if command.Attrs.TimestampType() != logAppendTime {
		return time.Time{}
	}

	received := own.At(command.Timestamp)
	if recorded.Sub(received) <= wire.MaxClockSkew {
		return time.Time{}
	}

	return received.UTC().Truncate(time.Microsecond)
}

// skewWarningInterval is the shortest time between two warnings of a worker about its clock.
const skewWarningInterval = 10 * time.Minute

// warnOfSkew logs a warning if the time of the transaction is far from the broker's timestamp of a command. The
// processor has no third clock, so it cannot tell which of the two is wrong, or whether the command has only waited.
func (h *commandHandler) warnOfSkew(command *kgo.Record, now time.Time) {
	if command.Attrs.TimestampType() != logAppendTime {
		return
	}

	skew := now.Sub(h.clock.At(command.Timestamp))
	if skew.Abs() <= wire.MaxClockSkew || time.Since(h.warnedOfSkew) < skewWarningInterval {
		return
	}

	h.warnedOfSkew = time.Now()
	h.log.Warn("the recorded time of a command is far from the time at which the broker received it; unless commands "+
		"have waited that long, the clock of this machine or of the broker is wrong",
		"difference", skew.Round(time.Second))
}

// isPlausible reports whether t is at most wire.MaxClockSkew ahead of the local clock or of the broker's clock.
func isPlausible(t, localTime, brokerTime time.Time) bool {
	return t.Sub(latest(localTime, brokerTime)) <= wire.MaxClockSkew
}

func latest(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}

	return a
}
