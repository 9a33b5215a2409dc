package backup

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/engine/runner"
	"github.com/cqrsflow/cqrsflow/topology"
)

// After a restore, a partition can contain events from several partitions of the source system. A subscriber had made
// different progress in each of them, so handled and unread events are now mixed.
//
// A checkpoint at the first unread event would repeat all handled events that follow it. The checkpoint is therefore
// set after the last handled event, and earlier unread events become dead letters that are due for a retry
// (docs/adr/0044).

// backlog tracks the restored events that a subscriber still has to handle.
type backlog struct {
	*consumerProgress
	// lastHandled is the last event of each new partition that the subscriber had handled or dead-lettered.
	lastHandled map[event.Position]eventIndex
	// markers identifies the events that become the subscriber's checkpoints or dead letters. Their new offsets are
	// filled in when the restore reads the topics back.
	markers map[eventKey]*marker
	// resumed contains the partitions that already have a marker of the kind resumeHere.
	resumed map[event.Position]bool
	// replayBounds contains the first and the last unfinished event of a replay, by new partition.
	replayBounds map[event.Position]*replayBounds
}

// replayBounds are the first and the last event of a partition that belong to an unfinished replay. If the partition
// has events of several former partitions, other unread events can lie between them. Their commands are then held, too.
type replayBounds struct {
	first, last eventKey
	// seek gets the offsets of these events when the restore reads the topics back.
	seek topology.Seek
}

// eventKey identifies a restored event.
type eventKey struct {
	stream  event.Address
	version event.Version
}

// eventIndex is the place of an event in its new partition, before its offset is known.
type eventIndex struct {
	// command is the number of the event's command in the partition.
	command int64
	// event is the index of the event in its command.
	event int
}

func (a eventIndex) before(b eventIndex) bool {
	return a.command < b.command || (a.command == b.command && a.event < b.event)
}

// markerKind is the reason why an event has a marker.
type markerKind int

const (
	// resumeHere is the event at which the subscriber's checkpoint is set.
	resumeHere markerKind = iota
	// unreadEarlier is an unread event before the checkpoint.
	unreadEarlier
	// deadLetteredEarlier is an event that was in the subscriber's dead-letter queue.
	deadLetteredEarlier
	// droppedEarlier is an event that an operator had dropped.
	droppedEarlier
)

// marker records the new position of an event that becomes a checkpoint or a dead letter.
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
		replayBounds:     map[event.Position]*replayBounds{},
	}
}

// noteHandled updates lastHandled for a command during the first pass over the source. placed contains the command's
// events in their restored form. It returns the number of these events that the subscriber had not read.
func (b *backlog) noteHandled(c *command, placed []event.Envelope) (unreadEvents int64) {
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

// mark creates the markers for the events of a command, during the second pass over the source.
func (b *backlog) mark(cmd *command, placed []event.Envelope) {
	for i := range placed {
		envelope := &placed[i]
		unread, deadLettered, _ := b.statusOf(cmd.log, &cmd.events[i], envelope)
		original := positionOf(cmd.log, &cmd.events[i])
		key := eventKey{envelope.Address(), envelope.Version}
		if !unread && !deadLettered {
			if b.dropped[original] {
				b.markers[key] = &marker{kind: droppedEarlier}
			}

			continue
		}

		partition := partitionOf(envelope)
		if b.isReplayed(original) {
			b.replayBounds[partition] = cmp.Or(b.replayBounds[partition], &replayBounds{first: key})
			b.replayBounds[partition].last = key
		}

		switch {
		case deadLettered:
			b.markers[key] = &marker{kind: deadLetteredEarlier}
		case (eventIndex{envelope.CommandOffset, i}).before(b.lastHandled[partition]):
			b.markers[key] = &marker{kind: unreadEarlier}
		case !b.resumed[partition]:
			b.markers[key] = &marker{kind: resumeHere}
			b.resumed[partition] = true
		}
	}
}

// locate notes the offset of an event that was read back. It may be called concurrently for different events.
func (b *backlog) locate(e *event.Envelope) {
	key := eventKey{e.Address(), e.Version}
	if m := b.markers[key]; m != nil {
		m.at = partitionOf(e)
		m.at.Offset = e.Offset
	}

	bounds := b.replayBounds[partitionOf(e)]
	if bounds != nil && key == bounds.first {
		bounds.seek.First = e.Offset
	}

	if bounds != nil && key == bounds.last {
		bounds.seek.From = e.Offset + 1
	}
}

// fillBatch sets the checkpoint, the dead letters and the replay in the batch of a partition. The checkpoint stays at
// the end of the partition if no unread event follows the last handled event.
func (b *backlog) fillBatch(batch *runner.Batch) {
	for key, marked := range b.markers {
		if marked.at.Aggregate != batch.Partition.Aggregate || marked.at.Partition != batch.Partition.Number {
			continue
		}

		letter := runner.DeadLetter{Stream: key.stream.Key(), Offset: marked.at.Offset, DeadLetteredAt: time.Now()}
		switch marked.kind {
		case resumeHere:
			batch.To.Next = marked.at.Offset
			continue
		case unreadEarlier:
			// A dead letter without attempts is retried at once, unless an earlier dead letter blocks its stream.
			letter.Reason = "it had not been handled at the time of the backup"
		case deadLetteredEarlier:
			letter.Reason = "it was dead-lettered at the time of the backup"
			letter.Attempts = 1
		case droppedEarlier:
			letter.Reason = "it had been dropped at the time of the backup"
			batch.Dropped = append(batch.Dropped, letter)
			continue
		}

		batch.AddDeadLetters = append(batch.AddDeadLetters, letter)
	}

	partition := event.Position{Aggregate: batch.Partition.Aggregate, Partition: batch.Partition.Number}
	if bounds := b.replayBounds[partition]; bounds != nil {
		batch.To.Seek = topology.Seek{Number: 1, First: bounds.seek.First, From: bounds.seek.From, To: batch.To.Next}
	}
}

// forecast counts the events for which consumers will have side effects after the restore.
type forecast struct {
	backlogs []*backlog
	// newcomers have no progress in the backup, and begin at the start of the log.
	newcomers []*consumerProgress
	// pending counts the unread events of each subscriber, by name.
	pending map[string]int64
	// fromStart counts the events that each newcomer will handle, by name.
	fromStart map[string]int64
}

// newForecast returns a forecast for the application's reactors and subscribers, with all counts at zero.
func (r *Restorer) newForecast() *forecast {
	result := &forecast{pending: map[string]int64{}, fromStart: map[string]int64{}}
	ofReactors, ofSubscribers := r.consumerProgresses()
	for _, progress := range ofSubscribers {
		result.backlogs = append(result.backlogs, newBacklog(progress))
	}

	recorded := slices.Concat(ofReactors, ofSubscribers)
	addIfNewcomer := func(name string, fromStart bool, wants map[string][]string) {
		hasName := func(progress *consumerProgress) bool { return progress.name == name }
		if fromStart && !slices.ContainsFunc(recorded, hasName) {
			result.newcomers = append(result.newcomers, &consumerProgress{name: name, wants: wants})
		}
	}
	for _, consumer := range r.Program.Reactors {
		fromStart := consumer.BeginAt == consumers.Start && !r.hasLostPosition(consumer.Name)
		addIfNewcomer(consumer.Name, fromStart, consumer.Wants)
	}

	for _, consumer := range r.Program.Subscribers {
		addIfNewcomer(consumer.Name, consumer.BeginAt == consumers.Start, consumer.Projection.Wants)
	}

	return result
}

// add counts the events of a command. placed contains these events in their restored form.
func (f *forecast) add(c *command, placed []event.Envelope) {
	for _, b := range f.backlogs {
		if unread := b.noteHandled(c, placed); unread > 0 {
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

// checkReplacedConsumers returns an error if the application may have renamed a consumer, as a start would (ADR 60).
// The consumer would repeat or skip the work in the backup.
func (r *Restorer) checkReplacedConsumers() error {
	if r.lastManifest == nil {
		return nil
	}

	var reactors, subscribers []string
	for _, consumer := range r.Program.Reactors {
		reactors = append(reactors, consumer.Name)
	}

	for _, consumer := range r.Program.Subscribers {
		subscribers = append(subscribers, consumer.Name)
	}

	for _, missing := range r.missingConsumers() {
		current, recorded := reactors, r.lastManifest.Reactors
		if _, isSubscriber := r.lastManifest.Subscribers[missing]; isSubscriber {
			current, recorded = subscribers, r.lastManifest.Subscribers
		}

		isNew := func(name string) bool {
			return hasNeverRun(recorded[name]) && hasNeverRun(r.lastManifest.Others[name])
		}
		if i := slices.IndexFunc(current, isNew); i >= 0 && !slices.Contains(r.Program.Removed, missing) {
			return fmt.Errorf("%w: this program lacks the consumer %[2]s of the backup, and %[3]s is new. If %[2]s "+
				"was renamed, it would repeat or skip work: keep the name. If it was removed, add "+
				"cqrsflow.Removed(%[2]q)", event.ErrConfig, missing, current[i])
		}
	}

	return nil
}
