package processor

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/producer/internal/processor/internal/store"
	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
)

// A snapshot round is an incremental snapshot of a partition. It writes the changes since the last round to the
// compacted snapshots topic: the commands in the deduplication window (see pages.go), the new permanent IDs
// (permanent.go), the state of every changed stream, and then a marker: a record with the offsets at which the round
// began. An owner without a local store reads this topic and continues from the marker, instead of reading the whole
// log.
//
// A round advances with the partition's transactions, each of which writes a few snapshots. If there are no commands,
// the round runs separate transactions. These transactions commit the partition's offset again, because Kafka rejects a
// former owner's transaction only if it commits an offset (KIP-447).
//
// The local store keeps a mark (store.Mark) for each changed stream. The mark is deleted once the stream's snapshot is
// written. So after an interruption, the next round writes only the remaining streams.

const (
	// roundBytes is the approximate limit for the snapshots in one transaction, because states can be large.
	roundBytes = 4 << 20
	// idleStepSnapshots is how many snapshots a transaction without commands writes. A command that arrives meanwhile
	// waits for a few milliseconds.
	idleStepSnapshots = 2000
	// roundWaitTimeout is how long a round waits for commands on its partition while other partitions have commands.
	// After that, it runs a separate transaction.
	roundWaitTimeout = time.Second
	// A round reads the whole current epoch of the deduplication window to find the new commands. So for each
	// roundSpacingEntries entries of that epoch, the next round waits for Config.RoundEvents more events. The work
	// would otherwise grow with the square of the load.
	roundSpacingEntries = 500_000
)

// round is the state of a partition's snapshot rounds.
type round struct {
	// beganAt is when the last round began, and advancedAt is when it last advanced. After a step has failed, the round
	// waits until retryAt.
	beganAt, advancedAt, retryAt time.Time
	// from is the offset from which events count towards the next round. It is the offset at which the last round
	// began, unless that round was interrupted.
	from int64
	// lastMarker is the marker of the last complete round, and marker is the marker of the round in progress. Each is
	// nil if there is no such round.
	lastMarker, marker *cqrsflowv1.CheckpointMarker
	window             windowProgress
	// mark is the position among the marks at which the round continues.
	mark store.Cursor
	// firstEpoch is the first epoch that can contain commands after lastMarker. It is 0 until this owner has completed
	// a round, because an adopted marker does not record it (see adopt.go).
	firstEpoch int64
	// isRequested means that the next round need not wait until it is due.
	isRequested bool
	// begun means that a transaction of this round was committed.
	begun bool
	// incomplete means that a stream got no snapshot. The round then has no marker, because a marker covers all
	// streams.
	incomplete bool
}

// roundStep is one transaction's contribution to a snapshot round.
type roundStep struct {
	// window and mark are the values of round.window and round.mark after the transaction.
	window windowProgress
	mark   store.Cursor
	// unwritten are the marks of streams that got no snapshot.
	unwritten []store.Mark
	// permanentEnd is the number after the last permanent ID that the transaction writes, or 0.
	permanentEnd int64
	// last is the last record that the transaction writes, or nil.
	last *kgo.Record
	// done means that the transaction completes the round.
	done bool
}

// isRoundDue reports whether a snapshot round is in progress or should begin.
func (p *partition) isRoundDue(now time.Time) bool {
	if p.round.marker != nil {
		return true
	}

	isOld := now.Sub(p.round.beganAt) >= p.limits.roundAge
	spacing := 1 + p.cp.EpochCount/roundSpacingEntries
	return p.eventsSinceRound()/spacing >= p.limits.roundEvents || (isOld && p.needsTimedRound()) ||
		(p.round.isRequested && p.eventsSinceRound() > 0)
}

// RequestSnapshots begins a round in each owned partition that has changed since its last one.
func (p *Processor) RequestSnapshots() {
	p.snapshotsRequestedAt.Store(new(time.Now()))
	for _, w := range p.workers {
		w.mu.Lock()
		w.wakeLocked()
		w.mu.Unlock()
	}
}

// needsTimedRound reports whether a round begins when the last round has reached its maximum age.
//
// With personal data, an idle partition needs rounds, too, although they write only a marker. Kafka never compacts the
// active segment of a partition, and closes that segment only when another record arrives. Without these markers, the
// snapshots from before an erasure would stay until the next command.
func (p *partition) needsTimedRound() bool {
	return p.eventsSinceRound() > 0 || (p.typ.Personal && p.cp.Events > 0)
}

// nextRound returns the partition whose snapshot round has waited longest, if there is one, and how long the worker may
// wait for commands until a round is due. While the process rebuilds stores, rounds wait.
func (w *worker) nextRound(now time.Time) (next *ownedPartition, maxWait time.Duration) {
	maxWait = time.Minute
	if len(w.p.rebuilding) > 0 {
		return nil, roundWaitTimeout
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	for _, owned := range w.mu.owned {
		if owned.state != serving {
			continue
		}

		requestedAt := w.p.snapshotsRequestedAt.Load()
		owned.part.round.isRequested = requestedAt != nil && owned.part.round.beganAt.Before(*requestedAt)
		switch {
		case owned.part.isRoundDue(now) && now.Before(owned.part.round.retryAt):
			maxWait = min(maxWait, owned.part.round.retryAt.Sub(now))
		case owned.part.isRoundDue(now):
			if next == nil || owned.part.round.advancedAt.Before(next.part.round.advancedAt) {
				next = owned
			}
		case owned.part.needsTimedRound():
			maxWait = min(maxWait, owned.part.round.beganAt.Add(owned.part.limits.roundAge).Sub(now))
		}
	}

	if next != nil {
		maxWait = time.Millisecond
	}

	return next, maxWait
}

// eventsSinceRound is the approximate number of events since the last round began.
func (p *partition) eventsSinceRound() int64 { return p.cp.NextEvent - p.round.from }

// advanceRound adds the next step of a snapshot round to the transaction, and writes at most maxSnapshots snapshots. It
// begins a round if one is due. The transaction must still be empty, so that the states match the log.
func (p *partition) advanceRound(now time.Time, maxSnapshots int, produce emit) (err error) {
	if !p.isRoundDue(now) {
		return nil
	}
	defer func() {
		if err != nil {
			err = fmt.Errorf("snapshot round of %s: %w", p, err)
		}
	}()
	current := &p.round
	step := &p.overlay.round
	emit := func(rec *kgo.Record) {
		step.last = rec
		produce(rec)
	}

	current.advancedAt = now
	if current.marker == nil {
		p.beginRound(now)
	}

	if !current.begun {
		// Another owner may have completed a round after the last round in this store. The marker of that round is in
		// the topic, and refers to pages that this round may overwrite. So first reset the topic's marker to the last
		// round in this store.
		if err := p.writeMarker(current.lastMarker, emit); err != nil {
			return err
		}
	}

	step.window = current.window
	step.mark = current.mark
	if current.window.next != nil {
		return p.advanceWindow(emit)
	}

	if hasWritten, err := p.writePermanentPage(emit); hasWritten || err != nil {
		return err
	}

	marks, err := p.store.Changed(current.mark, current.marker.EventOffset, maxSnapshots)
	if err != nil {
		return err
	}

	step.done = len(marks) < maxSnapshots
	err = p.store.WithOrderedReads(func() error {
		size := 0
		for _, mark := range marks {
			if size > roundBytes {
				step.done = false
				break
			}

			rec, err := p.snapshotRecord(mark.Stream())
			if err != nil {
				return err
			}

			step.mark = mark.Next()
			if rec == nil {
				current.incomplete = true
				step.unwritten = append(step.unwritten, mark)
				if p.typ.Personal { // the stream's last snapshot may contain erased data, so delete it
					emit(&kgo.Record{Topic: p.topics.Snapshots, Partition: p.number, Key: []byte(mark.Stream())})
				}

				continue
			}

			size += len(rec.Value)
			emit(rec)
		}

		return nil
	})
	if err != nil {
		return err
	}
	if step.done && !current.incomplete {
		return p.writeMarker(current.marker, emit)
	}

	return nil
}

// beginRound begins a snapshot round at the partition's checkpoint.
func (p *partition) beginRound(now time.Time) {
	current := &p.round
	current.beganAt = now
	current.from = p.cp.NextEvent
	current.isRequested = false
	current.begun = false
	current.incomplete = false
	current.mark = store.FirstMark()
	current.marker = &cqrsflowv1.CheckpointMarker{
		EventOffset:          p.cp.NextEvent,
		Events:               p.cp.Events,
		AppendOffset:         p.cp.LastAppend + 1,
		CommandOffset:        p.cp.NextCommand,
		OutcomeOffset:        p.cp.NextOutcome,
		TopicId:              fmt.Sprintf("%x", p.cp.EventsID),
		RecordedTimeUnixNano: p.cp.Recorded,
		StateVersion:         p.cp.StateVersion,
		Generation:           p.cp.Generation,
		PermanentCount:       p.cp.Permanent.Count,
		PermanentChecksum:    p.cp.Permanent.Checksum,
		Window: &cqrsflowv1.KnownWindow{
			Epoch:         p.cp.Epoch,
			Count:         p.cp.EpochCount,
			BeganUnixNano: p.cp.EpochBegan,
			Pages:         slices.Clone(current.lastMarker.GetWindow().GetPages()),
			Checksums:     slices.Clone(current.lastMarker.GetWindow().GetChecksums()),
		},
	}
	current.window = windowProgress{}
	if current.lastMarker == nil || current.lastMarker.CommandOffset != p.cp.NextCommand {
		current.window.next = store.EpochStart(current.firstEpoch)
	}
}

// writeMarker writes a marker to the snapshots topic. A nil marker means that there is no complete round.
func (p *partition) writeMarker(marker *cqrsflowv1.CheckpointMarker, emit emit) error {
	rec := &kgo.Record{Topic: p.topics.Snapshots, Partition: p.number, Key: []byte(record.MarkerKey)}
	if marker != nil {
		var err error
		rec.Value, err = proto.Marshal(marker)
		if err != nil {
			return err
		}
	}

	emit(rec)
	return nil
}

// snapshotRecord returns the snapshot record of a stream's state. It returns nil if the state cannot be read or is too
// large. A restore must then read the stream's events.
func (p *partition) snapshotRecord(id event.StreamKey) (*kgo.Record, error) {
	head, state, err := p.storedState(id)
	if err != nil || state == nil || len(state) > p.limits.eventBytes {
		return nil, err
	}

	value, err := proto.Marshal(&cqrsflowv1.Snapshot{
		Version:                  int64(head.Version),
		EventOffset:              head.Offset,
		StateVersion:             p.typ.Version,
		State:                    state,
		RecordedTimeUnixNano:     head.RecordedTime,
		EffectiveTimeMaxUnixNano: head.EffectiveMax,
		Generation:               p.cp.Generation,
		Assignment:               []byte(head.Assignment),
	})
	return &kgo.Record{Topic: p.topics.Snapshots, Partition: p.number, Key: []byte(id), Value: value}, err
}

// storedState returns the head and the encoded state of a stream. The state is nil if it cannot be read or encoded.
func (p *partition) storedState(id event.StreamKey) (head store.Head, state []byte, err error) {
	head, _, err = p.store.Head(id)
	if err == nil && head.Inline != nil {
		return head, head.Inline, nil
	}

	// If the head could not be read, load fails as well, and finds out whether the store is damaged.
	stream, err := p.load(id)
	if isUnreadable(err) {
		return head, nil, nil // the stream's commands are rejected
	}
	if err != nil {
		return head, nil, err
	}

	state, _ = p.encoded(stream) // a restore reads the events instead
	return stream.head, state, nil
}

// recordRound adds the round's progress in a committed transaction to the batch and its checkpoint.
func (p *partition) recordRound(batch *store.Batch) error {
	current := &p.round
	step := &p.overlay.round
	if current.marker == nil {
		return nil
	}

	if step.last != nil {
		batch.Checkpoint.LastSnapshot = recordID(step.last)
	}

	batch.Checkpoint.Round = current.marker.EventOffset
	batch.Unmark(current.mark, step.mark, step.unwritten) // the next round retries the unwritten streams
	batch.MarkWritten(step.permanentEnd)
	current.begun = true
	current.window = step.window
	current.mark = step.mark
	step.window.slot.listIn(current.marker.Window)
	if !step.done {
		return nil
	}

	marker := current.marker
	current.marker = nil
	if current.incomplete {
		return nil
	}

	current.lastMarker = marker
	current.firstEpoch = marker.Window.Epoch
	encoded, err := proto.Marshal(marker)
	batch.SetNote(store.LastRound, encoded)
	return err
}

// lastRound returns the state of the snapshot rounds after a restore. It reads the last complete round's marker from
// the store.
func (p *partition) lastRound(now time.Time) (round, error) {
	r := round{beganAt: now}
	if p.typ.Personal {
		// Begin a round at once. Otherwise frequent restarts could keep erased data in the snapshots topic forever.
		r.beganAt = now.Add(-p.limits.roundAge)
	}

	encoded, ok, err := p.store.Note(store.LastRound)
	if ok {
		r.lastMarker = &cqrsflowv1.CheckpointMarker{}
		err = proto.Unmarshal(encoded, r.lastMarker)
	}

	r.from = r.lastMarker.GetEventOffset()
	return r, err
}
