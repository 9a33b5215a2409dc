package processor

import (
	"container/list"
	"sync/atomic"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/producer/processor/internal/store"
)

// loadedStream is a stream with its state decoded and folded.
type loadedStream struct {
	id   event.StreamKey
	typ  *aggregates.Type
	head store.Head
	aggregates.Snapshot
	// stored is the stream's version in the store. inlined reports whether the state is stored in the head.
	stored  event.Version
	inlined bool
	// bytes estimates the memory: the encoded size of the state and of the events folded onto it.
	bytes int
	// encoded is the state, if the current transaction has changed and encoded it.
	encoded []byte
}

// budget is the memory that the caches of all open partitions share equally. It is safe for concurrent use.
type budget struct {
	bytes int64
	open  atomic.Int64
}

// share returns the share of one cache.
func (b *budget) share() int { return int(b.bytes / max(1, b.open.Load())) }

// cache keeps the decoded states of a partition's most recently used streams, up to its share of the budget. States are
// immutable, so entries can be returned without copying. It must be used by one goroutine at a time.
type cache struct {
	budget  *budget
	used    int
	entries map[event.StreamKey]*list.Element
	order   list.List // front: most recently used
}

// entryOverhead is the approximate size of an entry without its state.
const entryOverhead = 400

// newCache returns a cache that shares the budget until it is closed.
func newCache(b *budget) *cache {
	b.open.Add(1)
	return &cache{budget: b, entries: map[event.StreamKey]*list.Element{}}
}

func (c *cache) close() {
	c.clear()
	c.budget.open.Add(-1)
}

func (c *cache) get(id event.StreamKey) (*loadedStream, bool) {
	el, ok := c.entries[id]
	if !ok {
		return nil, false
	}

	c.order.MoveToFront(el)
	return el.Value.(*loadedStream), true
}

func (c *cache) put(l *loadedStream) {
	if el, ok := c.entries[l.id]; ok {
		c.used += l.bytes - el.Value.(*loadedStream).bytes
		el.Value = l
		c.order.MoveToFront(el)
	} else {
		c.entries[l.id] = c.order.PushFront(l)
		c.used += l.bytes + entryOverhead
	}

	for limit := c.budget.share(); c.used > limit && c.order.Len() > 0; {
		c.remove(c.order.Back())
	}
}

func (c *cache) remove(el *list.Element) {
	l := c.order.Remove(el).(*loadedStream)
	delete(c.entries, l.id)
	c.used -= l.bytes + entryOverhead
}

func (c *cache) clear() {
	clear(c.entries)
	c.order.Init()
	c.used = 0
}
