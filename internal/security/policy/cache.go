package policy

import (
	"strings"
	"sync"

	"github.com/cqrsflow/cqrsflow/event/principal"
)

// maxCachedScopes limits the size of a scopeCache. An entry takes about 200 bytes.
const maxCachedScopes = 10_000

// scopeCache remembers the results of Set.Scope, which nearly every request needs and which takes several evaluations
// of all policies. Entries never become stale, because a Set is immutable and the key contains all inputs of an
// evaluation. The zero value is an empty cache. It is safe for concurrent use.
type scopeCache struct {
	mu     sync.RWMutex
	scopes map[scopeKey]Scope
}

// scopeKey contains everything that Vocabulary.queryEvaluation uses of a request. Relations are not part of it, because
// a Scope covers all their combinations, and depends on no row.
type scopeKey struct {
	kind  principal.Kind
	id    string
	roles string
	query string
}

func newScopeKey(p principal.Principal, query string) scopeKey {
	// A zero byte is not valid in a role, so different lists of roles cannot have the same text.
	return scopeKey{kind: p.Kind, id: p.ID, roles: strings.Join(p.Roles, "\x00"), query: query}
}

func (c *scopeCache) get(key scopeKey) (scope Scope, ok bool) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	scope, ok = c.scopes[key]
	return scope, ok
}

// put adds an entry. A full cache is emptied first, because entries are cheap to compute again.
func (c *scopeCache) put(key scopeKey, scope Scope) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.scopes == nil || len(c.scopes) >= maxCachedScopes {
		c.scopes = map[scopeKey]Scope{}
	}

	c.scopes[key] = scope
}
