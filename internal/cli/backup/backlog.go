package backup

import (
	"maps"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/consumers/reactor"
	"github.com/cqrsflow/cqrsflow/consumers/runner"
	"github.com/cqrsflow/cqrsflow/event"
)

// A new partition can have events of several former ones, in which a subscriber was differently far. A checkpoint at
// its first unread event would repeat all handled events after that. So the checkpoint is set behind the last handled
// event, and the unread events before it become dead letters that are due (docs/adr/0044).

// backlog is the work that a subscriber has left in the new log.
type backlog struct {
	*debt
	// lastHandled is the last event of each new partition that the subscriber had handled or parked.
	lastHandled map[event.Position]eventIndex
	// markers are the events whose new offsets the subscriber needs. They are found when the topics are read back.
	markers map[eventKey]*marker
	// resumed has the partitions that already have a marker of the kind resumeHere.
	resumed map[event.Position]bool
}

// eventKey identifies a restored event.
type eventKey struct {
	stream  event.Address
	version event.Version
}

// eventIndex is the place of an event in its new partition, before its offset is known.
type eventIndex struct {
	command int64
	event   int
}

func (a eventIndex) before(b eventIndex) bool {
	return a.command < b.command || a.command == b.command && a.event < b.event
}

type markerKind int

const (
	// resumeHere is the event at which the subscriber's checkpoint is set.
	resumeHere markerKind = iota
	// unreadEarlier is an unread event before the checkpoint.
	unreadEarlier
	// parkedEarlier is an event that was in the subscriber's dead-letter queue.
	parkedEarlier
)

type marker struct {
	kind markerKind
	at   event.Position
}

func newBacklog(d *debt) *backlog {
	return &backlog{
		debt:        d,
		lastHandled: map[event.Position]eventIndex{},
		markers:     map[eventKey]*marker{},
		resumed:     map[event.Position]bool{},
	}
}

// survey notes the handled events of a command during the first pass, and returns the number of its unread ones.
func (b *backlog) survey(c *command, placed []event.Envelope) (unreadEvents int64) {
	for i := range placed {
		if !b.wantsEvent(&placed[i]) {
			continue
		}

		if unread, _, _ := b.has(c.log, &c.events[i], &placed[i]); unread {
			unreadEvents++
		} else {
			b.lastHandled[partitionOf(&placed[i])] = eventIndex{placed[i].CommandOffset, i}
		}
	}

	return unreadEvents
}

// mark notes the events of a command that need a marker, during the second pass.
func (b *backlog) mark(c *command, placed []event.Envelope) {
	for i := range placed {
		e := &placed[i]
		unread, parked, _ := b.has(c.log, &c.events[i], e)
		if !unread && !parked {
			continue
		}

		key := eventKey{e.Address(), e.Version}
		partition := partitionOf(e)
		switch {
		case parked:
			b.markers[key] = &marker{kind: parkedEarlier}
		case (eventIndex{e.CommandOffset, i}).before(b.lastHandled[partition]):
			b.markers[key] = &marker{kind: unreadEarlier}
		case !b.resumed[partition]:
			b.markers[key] = &marker{kind: resumeHere}
			b.resumed[partition] = true
		}
	}
}

// locate notes the offset of an event that was read back. It may be called concurrently for different events.
func (b *backlog) locate(e *event.Envelope) {
	if m := b.markers[eventKey{e.Address(), e.Version}]; m != nil {
		m.at = partitionOf(e)
		m.at.Offset = e.Offset
	}
}

// fillBatch sets the checkpoint and the dead letters in the batch of a partition. The checkpoint stays at the end of
// the partition if no unread event follows the last handled one.
func (b *backlog) fillBatch(batch *runner.Batch) {
	for key, m := range b.markers {
		if m.at.Aggregate != batch.Partition.Aggregate || m.at.Partition != batch.Partition.Number {
			continue
		}

		letter := runner.DeadLetter{Stream: key.stream.Key(), Offset: m.at.Offset, DeadLetteredAt: time.Now()}
		switch m.kind {
		case resumeHere:
			batch.To.Next = m.at.Offset
			continue
		case unreadEarlier: // without attempts it is due, unless it is behind a parked event of its stream
			letter.Reason = "it had not been handled at the time of the backup"
		case parkedEarlier:
			letter.Reason = "it was parked at the time of the backup"
			letter.Attempts = 1
		}

		batch.AddDeadLetters = append(batch.AddDeadLetters, letter)
	}
}

// forecast counts the events for which consumers will have side effects after the restore.
type forecast struct {
	backlogs []*backlog
	// newcomers have no progress in the backup, and begin at the start of the log.
	newcomers          []*debt
	pending, fromStart map[string]int64
}

func (r *Restorer) newForecast() *forecast {
	f := &forecast{pending: map[string]int64{}, fromStart: map[string]int64{}}
	ofReactors, ofSubscribers := r.debts()
	for _, d := range ofSubscribers {
		f.backlogs = append(f.backlogs, newBacklog(d))
	}

	recorded := slices.Concat(ofReactors, ofSubscribers)
	add := func(name string, fromStart bool, wants map[string][]string) {
		if fromStart && !slices.ContainsFunc(recorded, func(d *debt) bool { return d.name == name }) {
			f.newcomers = append(f.newcomers, &debt{name: name, wants: wants})
		}
	}
	for _, x := range r.Program.Reactors {
		add(x.Name, x.First == reactor.Start, x.Wants)
	}

	for _, x := range r.Program.Subscribers {
		add(x.Name, x.FromStart, x.Projection.Wants)
	}

	return f
}

func (f *forecast) add(c *command, placed []event.Envelope) {
	for _, b := range f.backlogs {
		if unread := b.survey(c, placed); unread > 0 {
			f.pending[b.name] += unread
		}
	}

	for _, d := range f.newcomers {
		for i := range placed {
			if d.wantsEvent(&placed[i]) {
				f.fromStart[d.name]++
			}
		}
	}
}

// missingConsumers returns the reactors and subscribers that had run in the system of the backup, but that the program
// does not have.
func (r *Restorer) missingConsumers() []string {
	if r.last == nil {
		return nil
	}

	recorded := map[string]runner.Pending{}
	maps.Copy(recorded, r.last.Reactors)
	maps.Copy(recorded, r.last.Subscribers)
	maps.DeleteFunc(recorded, func(_ string, d runner.Pending) bool { return len(d.Offsets)+len(d.Events) == 0 })
	for _, x := range r.Program.Reactors {
		delete(recorded, x.Name)
	}

	for _, x := range r.Program.Subscribers {
		delete(recorded, x.Name)
	}

	return slices.Sorted(maps.Keys(recorded))
}
