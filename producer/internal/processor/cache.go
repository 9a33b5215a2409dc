package processor

import (
	"container/list"
	"sync/atomic"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/producer/internal/processor/internal/store"
)

// loadedStream is a stream with its current state in memory.
type loadedStream struct {
	id  event.StreamKey
	typ *aggregates.Type
	// head is the stream's metadata in the local store.
	head store.Head
	aggregates.Snapshot
	// storedVersion is the stream's version in the store. inlined reports whether the state is stored in the head.
	storedVersion event.Version
	inlined       bool
	// bytes estimates the memory that the state uses. It is the encoded size of the state that was loaded, plus the
	// size of the events that have been applied since.
	bytes int
	// encoded is the encoded state, if the current Kafka transaction has changed and encoded the state.
	encoded []byte
}

// budget is the memory that the caches of all open partitions share equally. It is safe for concurrent use.
type budget struct {
	bytes int64
	open  atomic.Int64 // the number of open caches
}

// share returns the number of bytes that one cache may use.
func (b *budget) share() int { return int(b.bytes / max(1, b.open.Load())) }

// cache keeps the decoded states of a partition's most recently used streams, up to its share of the budget. States are
// immutable, so entries can be returned without copying. It must be used by one goroutine at a time.
//
// It does not keep states that the store has inline. Reading such a state again takes a few microseconds. Keeping it
// costs more, because the garbage collector visits all objects of all cached states in each of its cycles, whereas
// Pebble's own cache contains no pointers. A higher GOGC would also make collections rarer, but needs more memory
// instead of less.
type cache struct {
	budget  *budget
	used    int // bytes
	entries map[event.StreamKey]*list.Element
	order   list.List // front: most recently used
}

// entryOverhead is the approximate size in bytes of an entry without its state.
const entryOverhead = 400

// newCache returns a cache that shares the budget until it is closed.
func newCache(b *budget) *cache {
	b.open.Add(1)
	return &cache{budget: b, entries: map[event.StreamKey]*list.Element{}}
}

// close empties the cache, and leaves its share of the budget to the other caches.
func (c *cache) close() {
	c.clear()
	c.budget.open.Add(-1)
}

// get returns a cached stream, and marks it as the most recently used.
func (c *cache) get(id event.StreamKey) (*loadedStream, bool) {
	el, ok := c.entries[id]
	if !ok {
		return nil, false
	}

	c.order.MoveToFront(el)
	return el.Value.(*loadedStream), true
}

// put replaces a stream, or only removes it if its state is inline. Then it evicts the least recently used streams
// until the cache fits its share.
func (c *cache) put(stream *loadedStream) {
	if element, ok := c.entries[stream.id]; ok {
		c.remove(element)
	}

	if !stream.inlined {
		c.entries[stream.id] = c.order.PushFront(stream)
		c.used += stream.bytes + entryOverhead
	}

	for limit := c.budget.share(); c.used > limit && c.order.Len() > 0; {
		c.remove(c.order.Back())
	}
}

func (c *cache) remove(element *list.Element) {
	stream := c.order.Remove(element).(*loadedStream)
	delete(c.entries, stream.id)
	c.used -= stream.bytes + entryOverhead
}

func (c *cache) clear() {
	clear(c.entries)
	c.order.Init()
	c.used = 0
}
