package reactors

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/topology"
)

// deadLetterIndex contains the dead letters of a partition. It is built by applying the reactor's records in the same
// partition of the dead-letter topic. It is not safe for concurrent use.
type deadLetterIndex struct {
	// reactor is the reactor's name, with which the keys of its records begin.
	reactor string
	// queues contains the dead letters of each dead-lettered stream.
	queues map[event.StreamKey]*streamQueue
	// streams maps the offset of each dead-lettered event to its stream.
	streams map[int64]event.StreamKey
	// marks contains the latest request to retry each stream.
	marks map[event.StreamKey]mark
	// seek is an operator's last seek, and dropped contains what operators have dropped.
	seek    topology.Seek
	dropped droppedSet
	// next is the offset in the dead-letter topic of the next record to read.
	next int64
}

// streamQueue contains the dead letters of a stream, in offset order. It is never empty.
type streamQueue []pointer

func newDeadLetterIndex(reactor string) *deadLetterIndex {
	return &deadLetterIndex{
		reactor: reactor,
		queues:  map[event.StreamKey]*streamQueue{},
		streams: map[int64]event.StreamKey{},
		marks:   map[event.StreamKey]mark{},
		dropped: droppedSet{},
	}
}

// apply updates the index with a record of the dead-letter topic. A record contains a pointer (a dead letter), a mark
// (a request to retry), a drop or a seek. A record without a value removes the entry.
//
// Only the reactor writes pointers, so they are valid only in Kafka transactions. Only operators write marks, so they
// are valid only outside of transactions, although a transaction may remove a mark.
//
// Records of other reactors and unreadable marks are ignored. An unreadable pointer causes event.ErrCorrupt, because
// ignoring it would lose the event.
func (d *deadLetterIndex) apply(rec *kgo.Record) error {
	d.next = max(d.next, rec.Offset+1)
	rest, ok := strings.CutPrefix(string(rec.Key), d.reactor)
	if !ok {
		return nil
	}

	if stream, ok := strings.CutPrefix(rest, markSeparator); ok {
		request, err := parseMark(rec.Value)
		switch {
		case rec.Value == nil:
			delete(d.marks, event.StreamKey(stream))
		case err == nil && !rec.Attrs.IsTransactional():
			d.marks[event.StreamKey(stream)] = request
		}

		return nil
	}

	if name, ok := strings.CutPrefix(rest, droppedSeparator); ok {
		d.dropped.apply(name, rec.Value)
		return nil
	}

	if rest == seekSuffix && rec.Attrs.IsTransactional() {
		return d.applySeek(rec)
	}

	offset, ok := strings.CutPrefix(rest, pointerSeparator)
	if !ok || !rec.Attrs.IsTransactional() {
		return nil
	}

	eventOffset, err := strconv.ParseInt(offset, 10, 64)
	if err != nil {
		return unreadablePointerError(rec, err)
	}

	if rec.Value == nil {
		d.remove(eventOffset)
		return nil
	}

	ptr, err := parsePointer(eventOffset, rec.Value)
	if err != nil {
		return unreadablePointerError(rec, err)
	}

	d.put(ptr)
	return nil
}

// unreadablePointerError returns the error for a pointer's record whose key or value cannot be decoded.
func unreadablePointerError(r *kgo.Record, cause error) error {
	return fmt.Errorf("%w: the pointer %q at %s/%d@%d cannot be read: %w; run the version that wrote it",
		event.ErrCorrupt, r.Key, r.Topic, r.Partition, r.Offset, cause)
}

// put adds a dead letter, or replaces the dead letter at the same offset.
func (d *deadLetterIndex) put(ptr pointer) {
	if s, ok := d.streams[ptr.Offset]; ok && s != ptr.Stream {
		// Another stream's event had this offset before the log lost records.
		d.remove(ptr.Offset)
	}

	queue := d.queues[ptr.Stream]
	if queue == nil {
		queue = &streamQueue{}
		d.queues[ptr.Stream] = queue
	}

	d.streams[ptr.Offset] = ptr.Stream
	i, found := slices.BinarySearchFunc(*queue, ptr.Offset, func(q pointer, o int64) int {
		return cmp.Compare(q.Offset, o)
	})
	if found {
		(*queue)[i] = ptr
		return
	}

	*queue = slices.Insert(*queue, i, ptr)
}

// remove removes the dead letter of the event at an offset, if there is one.
func (d *deadLetterIndex) remove(offset int64) {
	stream, ok := d.streams[offset]
	if !ok {
		return
	}

	delete(d.streams, offset)
	queue := d.queues[stream]
	*queue = slices.DeleteFunc(*queue, func(q pointer) bool { return q.Offset == offset })
	if len(*queue) == 0 {
		delete(d.queues, stream)
	}
}

// at returns the dead letter of the event at an offset, and false if there is none.
func (d *deadLetterIndex) at(offset int64) (pointer, bool) {
	queue := d.queues[d.streams[offset]]
	if queue == nil {
		return pointer{}, false
	}

	i, ok := slices.BinarySearchFunc(*queue, offset, func(q pointer, o int64) int { return cmp.Compare(q.Offset, o) })
	if !ok {
		return pointer{}, false
	}

	return (*queue)[i], true
}

// firstOffset reports whether the stream is dead-lettered, and returns the offset of its first dead letter.
func (d *deadLetterIndex) firstOffset(stream event.StreamKey) (first int64, isBlocked bool) {
	if queue := d.queues[stream]; queue != nil {
		return (*queue)[0].Offset, true
	}

	return 0, false
}

// isDue reports whether the dead letters of a stream are to be retried: an operator has marked or dropped the first
// one, or a retry has begun.
func (d *deadLetterIndex) isDue(queue streamQueue) bool {
	return d.isMarked(queue[0]) || d.dropped.coversEvent(queue[0]) ||
		slices.ContainsFunc(queue, func(q pointer) bool { return q.Retry })
}

// isMarked reports whether an operator has asked to retry a dead letter since its last attempt.
func (d *deadLetterIndex) isMarked(ptr pointer) bool {
	request, exists := d.marks[ptr.Stream]
	return exists && request == (mark{offset: ptr.Offset, attempts: ptr.Attempts})
}

// each calls visit for all pointers, with the states of their jobs.
func (d *deadLetterIndex) each(visit func(pointer, jobs.State)) {
	for _, queue := range d.queues {
		isDue := d.isDue(*queue)
		for i, ptr := range *queue {
			switch {
			case d.dropped.coversEvent(ptr):
				visit(ptr, jobs.Dropped)
			case isDue:
				visit(ptr, jobs.Waiting)
			case i == 0:
				visit(ptr, jobs.Dead)
			default:
				visit(ptr, jobs.Blocked)
			}
		}
	}
}

// hasDue reports whether any stream is due.
func (d *deadLetterIndex) hasDue() bool {
	for _, queue := range d.queues {
		if d.isDue(*queue) {
			return true
		}
	}

	return false
}

// due returns up to limit pointers, in offset order, of the streams that are due. To keep the order, it returns the
// first pointers of each stream. Dropped is set as requested.
func (d *deadLetterIndex) due(limit int) []pointer {
	var out []pointer
	for _, queue := range d.queues {
		if !d.isDue(*queue) {
			continue
		}

		for _, ptr := range *queue {
			ptr.Dropped = d.dropped.coversEvent(ptr)
			out = append(out, ptr)
		}
	}

	slices.SortFunc(out, func(a, b pointer) int { return cmp.Compare(a.Offset, b.Offset) })
	return out[:min(limit, len(out))]
}

// list returns all pointers for operators, in offset order, with Retry or Dropped set as requested.
func (d *deadLetterIndex) list() []pointer {
	var out []pointer
	d.each(func(ptr pointer, state jobs.State) {
		ptr.Dropped = state == jobs.Dropped
		ptr.Retry = state == jobs.Waiting
		out = append(out, ptr)
	})

	slices.SortFunc(out, func(a, b pointer) int { return cmp.Compare(a.Offset, b.Offset) })
	return out
}
