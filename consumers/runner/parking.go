package runner

import (
	"cmp"
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
)

// parking has the parked events of a partition, by stream and in offset order. It mirrors the store's pointers.
type parking struct {
	byStream map[event.StreamKey]*lot
	parked   int // number of parked streams
}

// lot has the parked events of a stream.
type lot struct {
	pointers []DeadLetter // not dropped
	dropped  []int64
}

func (p *parking) load(pointers []DeadLetter) {
	p.byStream, p.parked = nil, 0
	for _, ptr := range pointers {
		p.add(ptr)
	}
}

func (p *parking) add(ptr DeadLetter) {
	if p.byStream == nil {
		p.byStream = map[event.StreamKey]*lot{}
	}

	l := p.byStream[ptr.Stream]
	if l == nil {
		l = &lot{}
		p.byStream[ptr.Stream] = l
	}

	if ptr.Dropped {
		l.dropped = append(l.dropped, ptr.Offset)
		return
	}

	at, found := slices.BinarySearchFunc(l.pointers, ptr.Offset, func(q DeadLetter, o int64) int {
		return cmp.Compare(q.Offset, o)
	})
	if found {
		l.pointers[at] = ptr
		return
	}

	l.pointers = slices.Insert(l.pointers, at, ptr)
	if len(l.pointers) == 1 {
		p.parked++
	}
}

// remove removes pointers.
func (p *parking) remove(stream event.StreamKey, offsets []int64) {
	l := p.byStream[stream]
	if l == nil {
		return
	}

	gone := func(o int64) bool { return slices.Contains(offsets, o) }
	had := len(l.pointers) > 0
	l.pointers = slices.DeleteFunc(l.pointers, func(q DeadLetter) bool { return gone(q.Offset) })
	l.dropped = slices.DeleteFunc(l.dropped, gone)
	if had && len(l.pointers) == 0 {
		p.parked--
	}
	if len(l.pointers) == 0 && len(l.dropped) == 0 {
		delete(p.byStream, stream)
	}
}

// find returns the pointer to an event that is parked and not dropped.
func (p *parking) find(stream event.StreamKey, offset int64) (DeadLetter, bool) {
	l := p.byStream[stream]
	if l == nil {
		return DeadLetter{}, false
	}

	at, found := slices.BinarySearchFunc(l.pointers, offset, func(q DeadLetter, o int64) int {
		return cmp.Compare(q.Offset, o)
	})
	if !found {
		return DeadLetter{}, false
	}

	return l.pointers[at], true
}

// holds reports whether the stream is parked.
func (p *parking) holds(stream event.StreamKey) bool {
	if p.parked == 0 {
		return false
	}

	l := p.byStream[stream]
	return l != nil && len(l.pointers) > 0
}

// gap returns the offsets of a stream's dropped events.
func (p *parking) gap(stream event.StreamKey) []int64 {
	if len(p.byStream) == 0 {
		return nil
	}

	if l := p.byStream[stream]; l != nil {
		return l.dropped
	}

	return nil
}

// any reports whether any stream is parked.
func (p *parking) any() bool { return p.parked > 0 }

// streams returns the number of parked streams.
func (p *parking) streams() int { return p.parked }

// due returns up to limit pointers, in offset order, of the streams to retry. These are streams of which an operator
// marked a pointer, and streams whose first event has never been tried, because it was parked behind another one that
// an operator dropped at the same time. To keep the order, it returns the first pointers of each stream.
func (p *parking) due(limit int) []DeadLetter {
	var out []DeadLetter
	for _, l := range p.byStream {
		if l.isDue() {
			out = append(out, l.pointers...)
		}
	}

	slices.SortFunc(out, func(a, b DeadLetter) int { return cmp.Compare(a.Offset, b.Offset) })
	if len(out) > limit {
		out = out[:limit]
	}

	return out
}

// isDue reports whether the stream is to be retried: see parking.due. l may be nil.
func (l *lot) isDue() bool {
	if l == nil || len(l.pointers) == 0 {
		return false
	}

	return l.pointers[0].Attempts == 0 || slices.ContainsFunc(l.pointers, func(q DeadLetter) bool { return q.Retry })
}
