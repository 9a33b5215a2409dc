package backup

import (
	"cmp"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
)

// bySortKey compares two commands that are imported from another event store. In the sorted runs, the offset of an
// event is its sort key: its source position, or else its recorded time in nanoseconds. Equal keys keep the order of
// the lines.
func bySortKey(a, b *command) int { return cmp.Compare(a.events[0].Offset, b.events[0].Offset) }

// byRecordedTime compares two commands of a backup.
func byRecordedTime(a, b *command) int { return a.recorded().Compare(b.recorded()) }

// eachCommand calls f with the commands of the source, in the order in which they are restored.
func (r *Restorer) eachCommand(f func(*command) error) error {
	if r.Import == nil {
		return merge(r.runs, byRecordedTime, f)
	}

	var clock importClock
	err := merge(r.runs, bySortKey, func(c *command) error {
		clock.stamp(c)
		return f(c)
	})
	r.Import.Raised = clock.raised
	return err
}

// importClock adjusts the recorded times of imported commands, so that these times reflect the order of the source.
// Projections and later restores merge partitions only by these times, so commands of different streams must not have
// equal or decreasing times.
type importClock struct {
	// last and lastSubject are the recorded time and the target stream of the previous command.
	last        time.Time
	lastSubject event.Address
	raised      RaisedTimes
}

// stamp gives all events of the next command the same recorded time. That time is raised only as far as the order
// requires. stamp also clears the sort keys.
func (clock *importClock) stamp(cmd *command) {
	recorded := clock.last
	subject := cmd.events[0].Target()
	if subject != clock.lastSubject { // Equal times are allowed within a stream, because its partition keeps the order.
		recorded = recorded.Add(time.Microsecond)
	}

	for i := range cmd.events {
		if cmd.events[i].RecordedTime.After(recorded) {
			recorded = cmd.events[i].RecordedTime
		}
	}

	for i := range cmd.events {
		e := &cmd.events[i]
		clock.raised.add(e, recorded.Sub(e.RecordedTime))
		e.RecordedTime = recorded
		e.Offset = 0
	}

	clock.last, clock.lastSubject = recorded, subject
}
