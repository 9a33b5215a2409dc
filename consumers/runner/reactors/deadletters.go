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

// deadLetterIndex has the parked events of a partition. It is the fold of the reactor's records in that partition of
// the parked topic. It is not safe for concurrent use.
type deadLetterIndex struct {
	reactor string
	queues  map[event.StreamKey]*streamQueue
	streams map[int64]event.StreamKey // by offset of a pointer
	marks   map[event.StreamKey]mark
	// next is the offset in the parked topic up to which it has been read, exclusive.
	next int64
}

// streamQueue has the parked events of a stream, in offset order. It is never empty.
type streamQueue []pointer

func newDeadLetterIndex(reactor string) *deadLetterIndex {
	return &deadLetterIndex{
		reactor: reactor,
		queues:  map[event.StreamKey]*streamQueue{},
		streams: map[int64]event.StreamKey{},
		marks:   map[event.StreamKey]mark{},
	}
}

// apply applies a record of the parked topic. Pointers are only valid in transactions, and marks only outside of them,
// except that a transaction may remove a mark. Records of other reactors and unreadable marks are ignored. An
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

	at, err := strconv.ParseInt(offset, 10, 64)
	var ptr pointer
	if err == nil && r.Value != nil {
		ptr, err = parsePointer(at, r.Value)
	}

	switch {
	case err != nil:
		return fmt.Errorf("%w: the pointer %q at %s/%d@%d cannot be read: %w; run the version that wrote it",
			event.ErrCorrupt, r.Key, r.Topic, r.Partition, r.Offset, err)
	case r.Value == nil:
		p.remove(at)
	default:
		p.put(ptr)
	}

	return nil
}

func (p *deadLetterIndex) put(ptr pointer) {
	if s, ok := p.streams[ptr.Offset]; ok && s != ptr.Stream { // from a lost log
		p.remove(ptr.Offset)
	}

	l := p.queues[ptr.Stream]
	if l == nil {
		l = &streamQueue{}
		p.queues[ptr.Stream] = l
	}

	p.streams[ptr.Offset] = ptr.Stream
	at, found := slices.BinarySearchFunc(*l, ptr.Offset, func(q pointer, o int64) int {
		return cmp.Compare(q.Offset, o)
	})
	if found {
		(*l)[at] = ptr
		return
	}

	*l = slices.Insert(*l, at, ptr)
}

func (p *deadLetterIndex) remove(offset int64) {
	stream, ok := p.streams[offset]
	if !ok {
		return
	}

	delete(p.streams, offset)
	l := p.queues[stream]
	*l = slices.DeleteFunc(*l, func(q pointer) bool { return q.Offset == offset })
	if len(*l) == 0 {
		delete(p.queues, stream)
	}
}

// at returns the pointer to an offset.
func (p *deadLetterIndex) at(offset int64) (pointer, bool) {
	l := p.queues[p.streams[offset]]
	if l == nil {
		return pointer{}, false
	}

	i, ok := slices.BinarySearchFunc(*l, offset, func(q pointer, o int64) int { return cmp.Compare(q.Offset, o) })
	if !ok {
		return pointer{}, false
	}

	return (*l)[i], true
}

// firstOffset reports whether the stream is parked, and returns the offset of its first parked event.
func (p *deadLetterIndex) firstOffset(stream event.StreamKey) (first int64, held bool) {
	if l := p.queues[stream]; l != nil {
		return (*l)[0].Offset, true
	}

	return 0, false
}

// requestedAction returns the action that an operator has requested for the stream; empty if there is none. A mark is
// only valid for the event that it was made for, and until the next attempt.
func (p *deadLetterIndex) requestedAction(stream event.StreamKey) action {
	l := p.queues[stream]
	if l == nil {
		return ""
	}

	first := (*l)[0]
	if m, ok := p.marks[stream]; ok && m.offset == first.Offset && m.attempts == first.Attempts {
		return m.action
	}
	if slices.ContainsFunc(*l, func(q pointer) bool { return q.Retry }) {
		return retry
	}

	return ""
}

// due returns up to limit pointers, in offset order, of the streams for which an operator has requested an action. To
// keep the order, it returns the first pointers of each stream. If the action is drop, the very first one has Dropped
// set.
func (p *deadLetterIndex) due(limit int) []pointer {
	var out []pointer
	for stream, l := range p.queues {
		if a := p.requestedAction(stream); a != "" {
			at := len(out)
			out = append(out, *l...)
			out[at].Dropped = a == drop
		}
	}

	slices.SortFunc(out, func(a, b pointer) int { return cmp.Compare(a.Offset, b.Offset) })
	return out[:min(limit, len(out))]
}

// list returns all pointers for operators, in offset order, with Retry or Dropped set as requested.
func (p *deadLetterIndex) list() []pointer {
	var out []pointer
	for stream, l := range p.queues {
		a := p.requestedAction(stream)
		for i, ptr := range *l {
			ptr.Retry = a == retry || a == drop && i > 0
			ptr.Dropped = a == drop && i == 0
			out = append(out, ptr)
		}
	}

	slices.SortFunc(out, func(a, b pointer) int { return cmp.Compare(a.Offset, b.Offset) })
	return out
}
