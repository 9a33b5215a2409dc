package policy

import (
	"strings"
	"sync"

	"github.com/cqrsflow/cqrsflow/event/principal"
)

// maxCached limits the size of a cache. An entry takes about 200 bytes.
const maxCached = 10_000

// cache remembers results that depend only on who asks for what. Entries never become stale, because a Set is immutable
// and the key contains all inputs of an evaluation. The zero value is an empty cache. It is safe for concurrent use.
type cache[V any] struct {
	mu      sync.RWMutex
	entries map[cacheKey]V
}

// cacheKey contains the parts of a request that do not describe a stream or a row.
type cacheKey struct {
	kind  principal.Kind
	id    string
	roles string
	// action is a query or a command. isBackdated is false for a query.
	action      string
	isBackdated bool
}

func newCacheKey(p principal.Principal, action string) cacheKey {
	// A zero byte is not valid in a role, so different lists of roles cannot have the same text.
	return cacheKey{kind: p.Kind, id: p.ID, roles: strings.Join(p.Roles, "\x00"), action: action}
}

func (c *cache[V]) get(key cacheKey) (value V, ok bool) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	value, ok = c.entries[key]
	return value, ok
}

// put adds an entry. A full cache is emptied first, because entries are cheap to compute again.
func (c *cache[V]) put(key cacheKey, value V) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.entries == nil || len(c.entries) >= maxCached {
		c.entries = map[cacheKey]V{}
	}

	c.entries[key] = value
}
