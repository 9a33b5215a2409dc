package backup

import (
	"cmp"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
)

// bySortKey is the order of another store's commands. In the sorted runs, the offset of an event is its sort key: its
// source position, or else its recorded time in nanoseconds. Equal keys keep the order of the lines.
func bySortKey(a, b *command) int { return cmp.Compare(a.events[0].Offset, b.events[0].Offset) }

// byRecordedTime is the order of a backup's commands.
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

// importClock expresses the order of another store's commands in their recorded times. Projections and later restores
// merge partitions only by these times, so commands of different streams must not have equal or decreasing times.
type importClock struct {
	last        time.Time
	lastSubject event.Address
	raised      RaisedTimes
}

// stamp gives all events of the next command one recorded time, which is raised as little as possible.
func (k *importClock) stamp(c *command) {
	recorded := k.last
	subject := c.events[0].Subject()
	if subject != k.lastSubject { // within a stream, the log keeps the order
		recorded = recorded.Add(time.Microsecond)
	}

	for i := range c.events {
		if c.events[i].RecordedTime.After(recorded) {
			recorded = c.events[i].RecordedTime
		}
	}

	for i := range c.events {
		e := &c.events[i]
		k.raised.add(e, recorded.Sub(e.RecordedTime))
		e.RecordedTime = recorded
		e.Offset = 0
	}

	k.last, k.lastSubject = recorded, subject
}
