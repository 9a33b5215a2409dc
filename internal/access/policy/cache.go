package policy

import (
	"strings"

	lru "github.com/hashicorp/golang-lru/v2"

	"github.com/cqrsflow/cqrsflow/event/principal"
)

// maxCached limits the size of a cache. An entry takes about 200 bytes.
const maxCached = 10_000

// newCache returns a cache of results that depend only on who asks for what. Entries never become stale, because a Set
// is immutable and the key contains all inputs of an evaluation.
func newCache[V any]() *lru.Cache[cacheKey, V] {
	cache, _ := lru.New[cacheKey, V](maxCached) // fails only if the size is not positive
	return cache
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
