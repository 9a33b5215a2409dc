package store

import (
	"sync"

	"github.com/cockroachdb/pebble/v2"
)

// cacheCompensation enlarges the block cache by the memory that Pebble reserves in it for a store's memtables.
// Otherwise a few busy stores would leave no room in the cache, and every check whether a stream is new would read a
// Bloom filter from disk.
type cacheCompensation struct {
	cache *pebble.Cache // nil if the store has a private cache

	mu      sync.Mutex
	bytes   int
	release func()
}

// set changes the number of bytes that are added to the cache.
func (l *cacheCompensation) set(bytes int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.cache == nil || bytes == l.bytes {
		return
	}

	old := l.release
	l.bytes = bytes
	l.release = l.cache.Reserve(-bytes)
	if old != nil {
		old()
	}
}
