package store

import (
	"sync"

	"github.com/cockroachdb/pebble/v2"
)

// cacheCompensation enlarges the block cache by the memory that Pebble reserves in it for a store's memtables (its
// write buffers). Otherwise a few busy stores would leave no room in the cache, and every check whether a stream is new
// would read a Bloom filter from disk.
type cacheCompensation struct {
	cache *pebble.Cache // nil if the store has a private cache

	mu      sync.Mutex
	bytes   int    // the current enlargement
	release func() // undoes the current enlargement
}

// set changes the number of bytes that are added to the cache.
func (c *cacheCompensation) set(bytes int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cache == nil || bytes == c.bytes {
		return
	}

	releaseOld := c.release
	c.bytes = bytes
	c.release = c.cache.Reserve(-bytes) // a negative reservation enlarges the cache
	if releaseOld != nil {
		releaseOld()
	}
}
