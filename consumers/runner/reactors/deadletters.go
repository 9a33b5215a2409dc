package reactors

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
)

// deadLetterIndex contains the dead letters of a partition. It is built by applying the reactor's records in the same
// partition of the dead-letter topic. It is not safe for concurrent use.
type deadLetterIndex struct {
	reactor string
	queues  map[event.StreamKey]*streamQueue
	streams map[int64]event.StreamKey // by offset of a pointer
	marks   map[event.StreamKey]mark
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
	}
}

// apply applies a record of the dead-letter topic. Pointers are only valid in transactions, and marks only outside of
// them, except that a transaction may remove a mark. Records of other reactors and unreadable marks are ignored. An
// unreadable pointer is event.ErrCorrupt, because ignoring it would lose the event.
func (p *deadLetterIndex) apply(r *kgo.Record) error {
	p.next = max(p.next, r.Offset+1)
	rest, ok := strings.CutPrefix(string(r.Key), p.reactor)
	if !ok {
		return nil
	}

	if stream, ok := strings.CutPrefix(rest, markSeparator); ok {
		m, err := parseMark(r.Value)
		switch {
		case r.Value == nil:
			delete(p.marks, event.StreamKey(stream))
		case err == nil && !r.Attrs.IsTransactional():
			p.marks[event.StreamKey(stream)] = m
		}

		return nil
	}

	offset, ok := strings.CutPrefix(rest, pointerSeparator)
	if !ok || !r.Attrs.IsTransactional() {
		return nil
	}

	eventOffset, err := strconv.ParseInt(offset, 10, 64)
	if err != nil {
		return unreadablePointerError(r, err)
	}

	if r.Value == nil {
		p.remove(eventOffset)
		return nil
	}

	ptr, err := parsePointer(eventOffset, r.Value)
	if err != nil {
		return unreadablePointerError(r, err)
	}

	p.put(ptr)
	return nil
}

func unreadablePointerError(r *kgo.Record, cause error) error {
	return fmt.Errorf("%w: the pointer %q at %s/%d@%d cannot be read: %w; run the version that wrote it",
		event.ErrCorrupt, r.Key, r.Topic, r.Partition, r.Offset, cause)
}

func (p *deadLetterIndex) put(ptr pointer) {
	if s, ok := p.streams[ptr.Offset]; ok && s != ptr.Stream { // from a lost log
		p.remove(ptr.Offset)
	}

	queue := p.queues[ptr.Stream]
	if queue == nil {
		queue = &streamQueue{}
		p.queues[ptr.Stream] = queue
	}

	p.streams[ptr.Offset] = ptr.Stream
	at, found := slices.BinarySearchFunc(*queue, ptr.Offset, func(q pointer, o int64) int {
		return cmp.Compare(q.Offset, o)
	})
	if found {
		(*queue)[at] = ptr
		return
	}

	*queue = slices.Insert(*queue, at, ptr)
}

func (p *deadLetterIndex) remove(offset int64) {
	stream, ok := p.streams[offset]
	if !ok {
		return
	}

	delete(p.streams, offset)
	queue := p.queues[stream]
	*queue = slices.DeleteFunc(*queue, func(q pointer) bool { return q.Offset == offset })
	if len(*queue) == 0 {
		delete(p.queues, stream)
	}
}

// at returns the pointer to an offset.
func (p *deadLetterIndex) at(offset int64) (pointer, bool) {
	queue := p.queues[p.streams[offset]]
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
func (p *deadLetterIndex) firstOffset(stream event.StreamKey) (first int64, held bool) {
	if queue := p.queues[stream]; queue != nil {
		return (*queue)[0].Offset, true
	}

	return 0, false
}

// requestedAction returns the action that an operator has requested for the stream, or "" if there is none. A mark is
// only valid for the event that it was made for, and until the next attempt.
func (p *deadLetterIndex) requestedAction(stream event.StreamKey) action {
	queue := p.queues[stream]
	if queue == nil {
		return ""
	}

	first := (*queue)[0]
	if m, ok := p.marks[stream]; ok && m.offset == first.Offset && m.attempts == first.Attempts {
		return m.action
	}
	if slices.ContainsFunc(*queue, func(q pointer) bool { return q.Retry }) {
		return retry
	}

	return ""
}

// due returns up to limit pointers, in offset order, of the streams for which an operator has requested an action. To
// keep the order, it returns the first pointers of each stream. If the action is drop, the stream's first pointer has
// Dropped set.
func (p *deadLetterIndex) due(limit int) []pointer {
	var out []pointer
	for stream, queue := range p.queues {
		if a := p.requestedAction(stream); a != "" {
			at := len(out)
			out = append(out, *queue...)
			out[at].Dropped = a == drop
		}
	}

	slices.SortFunc(out, func(a, b pointer) int { return cmp.Compare(a.Offset, b.Offset) })
	return out[:min(limit, len(out))]
}

// list returns all pointers for operators, in offset order, with Retry or Dropped set as requested.
func (p *deadLetterIndex) list() []pointer {
	var out []pointer
	for stream, queue := range p.queues {
		a := p.requestedAction(stream)
		for i, ptr := range *queue {
			ptr.Retry = a == retry || (a == drop && i > 0)
			ptr.Dropped = a == drop && i == 0
			out = append(out, ptr)
		}
	}

	slices.SortFunc(out, func(a, b pointer) int { return cmp.Compare(a.Offset, b.Offset) })
	return out
}
