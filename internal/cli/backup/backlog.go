package backup

import (
	"maps"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/consumers/reactor"
	"github.com/cqrsflow/cqrsflow/consumers/runner"
	"github.com/cqrsflow/cqrsflow/event"
)

// A new partition can contain events from several former partitions, and a subscriber's progress differs between those.
// A checkpoint at the first unread event would repeat all handled events that follow it. The checkpoint is therefore
// set after the last handled event, and earlier unread events become dead letters that are due for a retry
// (docs/adr/0044).

// backlog is the work that a subscriber has left in the new log.
type backlog struct {
	*consumerProgress
	// lastHandled is the last event of each new partition that the subscriber had handled or dead-lettered.
	lastHandled map[event.Position]eventIndex
	// markers are the events whose new offsets the subscriber needs. They are found when the topics are read back.
	markers map[eventKey]*marker
	// resumed contains the partitions that already have a marker of the kind resumeHere.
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
	return a.command < b.command || (a.command == b.command && a.event < b.event)
}

type markerKind int

const (
	// resumeHere is the event at which the subscriber's checkpoint is set.
	resumeHere markerKind = iota
	// unreadEarlier is an unread event before the checkpoint.
	unreadEarlier
	// deadLetteredEarlier is an event that was in the subscriber's dead-letter queue.
	deadLetteredEarlier
)

type marker struct {
	kind markerKind
	at   event.Position
}

func newBacklog(progress *consumerProgress) *backlog {
	return &backlog{
		consumerProgress: progress,
		lastHandled:      map[event.Position]eventIndex{},
		markers:          map[eventKey]*marker{},
		resumed:          map[event.Position]bool{},
	}
}

// survey notes the handled events of a command during the first pass, and returns the number of unread events.
func (b *backlog) survey(c *command, placed []event.Envelope) (unreadEvents int64) {
	for i := range placed {
		if !b.wantsEvent(&placed[i]) {
			continue
		}

		if unread, _, _ := b.statusOf(c.log, &c.events[i], &placed[i]); unread {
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
		unread, deadLettered, _ := b.statusOf(c.log, &c.events[i], e)
		if !unread && !deadLettered {
			continue
		}

		key := eventKey{e.Address(), e.Version}
		partition := partitionOf(e)
		switch {
		case deadLettered:
			b.markers[key] = &marker{kind: deadLetteredEarlier}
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
		case unreadEarlier: // with no attempts, it is due unless an earlier event of its stream is dead-lettered
			letter.Reason = "it had not been handled at the time of the backup"
		case deadLetteredEarlier:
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
	newcomers          []*consumerProgress
	pending, fromStart map[string]int64
}

func (r *Restorer) newForecast() *forecast {
	f := &forecast{pending: map[string]int64{}, fromStart: map[string]int64{}}
	ofReactors, ofSubscribers := r.consumerProgresses()
	for _, progress := range ofSubscribers {
		f.backlogs = append(f.backlogs, newBacklog(progress))
	}

	recorded := slices.Concat(ofReactors, ofSubscribers)
	add := func(name string, fromStart bool, wants map[string][]string) {
		if fromStart && !slices.ContainsFunc(recorded, func(progress *consumerProgress) bool {
			return progress.name == name
		}) {
			f.newcomers = append(f.newcomers, &consumerProgress{name: name, wants: wants})
		}
	}
	for _, consumer := range r.Program.Reactors {
		add(consumer.Name, consumer.First == reactor.Start, consumer.Wants)
	}

	for _, consumer := range r.Program.Subscribers {
		add(consumer.Name, consumer.FromStart, consumer.Projection.Wants)
	}

	return f
}

func (f *forecast) add(c *command, placed []event.Envelope) {
	for _, b := range f.backlogs {
		if unread := b.survey(c, placed); unread > 0 {
			f.pending[b.name] += unread
		}
	}

	for _, newcomer := range f.newcomers {
		for i := range placed {
			if newcomer.wantsEvent(&placed[i]) {
				f.fromStart[newcomer.name]++
			}
		}
	}
}

// missingConsumers returns the reactors and subscribers that had run in the source system, but that the application
// does not have.
func (r *Restorer) missingConsumers() []string {
	if r.lastManifest == nil {
		return nil
	}

	recorded := map[string]runner.Pending{}
	maps.Copy(recorded, r.lastManifest.Reactors)
	maps.Copy(recorded, r.lastManifest.Subscribers)
	maps.DeleteFunc(recorded, func(_ string, d runner.Pending) bool { return hasNeverRun(d) })
	for _, consumer := range r.Program.Reactors {
		delete(recorded, consumer.Name)
	}

	for _, consumer := range r.Program.Subscribers {
		delete(recorded, consumer.Name)
	}

	return slices.Sorted(maps.Keys(recorded))
}
