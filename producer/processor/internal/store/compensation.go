package store

import (
	"sync"

	"github.com/cockroachdb/pebble/v2"
)

// cacheCompensation gives the block cache back what Pebble takes out of it for what a store has not written to disk
// yet. A few busy stores would leave nothing of the cache, and finding out that a stream is new would read a filter
// from disk each time.
type cacheCompensation struct {
	cache *pebble.Cache // nil if the store has one of its own

	mu      sync.Mutex
	bytes   int
	release func()
}

// set changes the size of the loan.
func (l *cacheCompensation) set(bytes int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.cache == nil || bytes == l.bytes {
		return
	}

	old := l.release
	l.bytes, l.release = bytes, l.cache.Reserve(-bytes)
	if old != nil {
		old()
	}
}
