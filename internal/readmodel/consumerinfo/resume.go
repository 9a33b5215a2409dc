package consumerinfo

import (
	"context"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
)

// Resumption restores the work of one consumer. A restore can move events to other partitions and offsets, so it shows
// the events to the Resumption in three passes. After an interruption, a new Resumption gets Plan and Locate for all
// events again, but Records only for the events that had not been written.
type Resumption interface {
	// Plan is called for each event, in the new order, before anything is written. The event has no offset yet. Plan
	// reports whether the consumer will handle the event after the restore, without an operator.
	Plan(RestoredEvent) bool
	// Records is called when an event has been written. It returns further records for the same transaction.
	Records(RestoredLog, RestoredEvent) []*kgo.Record
	// Locate is called for each event that is read back, in order. It is called concurrently for different partitions.
	Locate(*event.Envelope)
	// Finish stores where the consumer continues, and returns records for the transaction that completes the restore.
	// It can be repeated.
	Finish(context.Context, RestoredLog) ([]*kgo.Record, error)
}

// RestoredLog is the system into which events are restored.
type RestoredLog struct {
	System
	// Partitions contains the number of partitions of each log.
	Partitions map[string]int32
	// Address returns the new address of a stream. It fails if the application has no such stream.
	Address func(former event.Address) (event.Address, error)
	// PartitionOf returns the partition of a stream, which is given by its new address.
	PartitionOf func(stream event.Address) int32
	// Ends and TopicIDs describe the topics, by name. They are set only for Resumption.Finish.
	Ends     kadm.Offsets
	TopicIDs map[string][16]byte
}

// RestoredEvent is an event in its former and in its new form.
type RestoredEvent struct {
	// Log is the name of the event's former log.
	Log                string
	Original, Restored *event.Envelope
}

// Progress is a consumer's progress in the former system, indexed for looking up events.
type Progress struct {
	Description
	// IsNew is true if the consumer had never run, so that it must begin as in a new system. HasLostPosition is
	// Pending.HasLostPosition. In both cases, the consumer has no work to restore.
	IsNew, HasLostPosition bool

	// next contains the first unread offset of each partition. defaultNext applies to all other partitions.
	next        map[event.Position]int64
	defaultNext int64

	unfinished    map[event.Position]PendingEvent
	dropped       map[event.Position]bool
	droppedInputs map[string]bool
	deadCommands  map[event.Position][]DeadCommand
	replays       []ReplayRange
}

// NewProgress indexes the pending work that a backup has recorded for a consumer.
func NewProgress(consumer Description, pending Pending) *Progress {
	progress := AllHandled(consumer)
	progress.HasLostPosition = pending.HasLostPosition
	progress.IsNew = pending.HasNeverRun() && !pending.HasLostPosition
	if progress.IsNew || progress.HasLostPosition {
		return progress
	}

	if consumer.BeginsAtStart {
		progress.defaultNext = 0
	}

	for _, at := range pending.Offsets {
		progress.next[PartitionOf(at)] = at.Offset
	}

	for _, e := range pending.Events {
		progress.unfinished[e.Event] = e
	}

	for _, at := range pending.Dropped {
		progress.dropped[at] = true
	}

	for _, input := range pending.DroppedInputs {
		progress.droppedInputs[input] = true
	}

	for _, command := range pending.DeadCommands {
		progress.deadCommands[command.Event] = append(progress.deadCommands[command.Event], command)
	}

	progress.replays = pending.Replays
	return progress
}

// AllHandled returns the progress of a consumer that has handled every event, as for an import from another store.
func AllHandled(consumer Description) *Progress {
	return &Progress{
		Description:   consumer,
		next:          map[event.Position]int64{},
		defaultNext:   math.MaxInt64,
		unfinished:    map[event.Position]PendingEvent{},
		dropped:       map[event.Position]bool{},
		droppedInputs: map[string]bool{},
		deadCommands:  map[event.Position][]DeadCommand{},
	}
}

// Status is what a consumer had done with an event in the former system. The zero value means that nothing is left.
type Status struct {
	// IsUnread is true if the consumer would have handled the event without an operator. IsDeadLetter is true if it had
	// read the event, but not finished it. Both are false for an event of a type that the consumer does not handle.
	IsUnread, IsDeadLetter bool
	// WasWaiting is true if an event with IsUnread was waiting for its call or for a retry.
	WasWaiting bool
	// WasBlocked is PendingEvent.IsBlocked of an event with IsDeadLetter.
	WasBlocked bool
	// IsDropped is true if an operator had dropped the event.
	IsDropped bool
	// IsReplay is true if the event is read again.
	IsReplay bool
	// Commands is PendingEvent.Commands of a dead letter or of a dropped event.
	Commands     []PendingCommand
	DeadCommands []DeadCommand
}

// StatusOf returns the status of an event.
func (p *Progress) StatusOf(e RestoredEvent) Status {
	at := event.Position{Aggregate: e.Log, Partition: e.Original.Partition, Offset: e.Original.Offset}
	status := Status{IsDropped: p.dropped[at], DeadCommands: p.deadCommands[at]}
	if len(p.droppedInputs) > 0 && p.droppedInputs[e.Original.IdempotencyKey()] {
		status.IsDropped = true
	}
	if !p.Wants(e.Restored.Address().Log(), e.Restored.Type) {
		return status
	}

	next, isKnown := p.next[PartitionOf(at)]
	if !isKnown {
		next = p.defaultNext
	}

	unfinished, isUnfinished := p.unfinished[at]
	isInReplay := func(r ReplayRange) bool { return r.Contains(at) }
	status.IsReplay = unfinished.IsReplay || slices.ContainsFunc(p.replays, isInReplay)

	switch {
	case status.IsDropped:
		// A dropped erasure becomes a dead letter again. If it counted as handled, its receipt would be complete.
		status.IsDeadLetter = e.Restored.Type == personal.ForgottenType
		status.Commands = unfinished.Commands
	case isUnfinished && !p.IsTransactional: // After a seek, a dead letter can be beyond the checkpoint.
		status.IsDeadLetter = !unfinished.IsDue
		status.IsUnread = unfinished.IsDue
		status.WasWaiting = unfinished.IsDue
		status.WasBlocked = unfinished.IsBlocked
	case at.Offset >= next || unfinished.IsDue:
		status.IsUnread = true
	case isUnfinished:
		status.IsDeadLetter = true
		status.Commands = unfinished.Commands
	}

	return status
}
