package pages

import (
	"sync"
	"time"
)

// renewals caches renewed tokens for renewalLifetime. A page sends several requests, which may all come with the old
// refresh token, and many providers accept a refresh token only once. The zero value is ready for use.
type renewals struct {
	mu      sync.Mutex
	byToken map[string]*renewal // by the old refresh token
}

// renewal is one exchange of a refresh token. Its tokens and err may be read only after done is closed.
type renewal struct {
	began  time.Time
	done   chan struct{}
	tokens *tokens
	err    error
}

// renewalLifetime is how long the result of a renewal is reused.
const renewalLifetime = 10 * time.Second

// get returns new tokens, and calls the renew function if they are not cached. Concurrent calls with the same refresh
// token share one renewal, and so do calls soon after a successful renewal.
func (r *renewals) get(refreshToken string, renew func() (*tokens, error)) (*tokens, error) {
	r.mu.Lock()
	for old, entry := range r.byToken {
		if time.Since(entry.began) > renewalLifetime {
			delete(r.byToken, old)
		}
	}

	entry, found := r.byToken[refreshToken]
	if !found {
		entry = &renewal{began: time.Now(), done: make(chan struct{})}
		if r.byToken == nil {
			r.byToken = map[string]*renewal{}
		}

		r.byToken[refreshToken] = entry
	}
	r.mu.Unlock()
	if found {
		<-entry.done
		return entry.tokens, entry.err
	}

	entry.tokens, entry.err = renew()
	close(entry.done)
	if entry.err != nil {
		r.mu.Lock()
		delete(r.byToken, refreshToken)
		r.mu.Unlock()
	}

	return entry.tokens, entry.err
}
