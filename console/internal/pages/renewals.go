package pages

import (
	"sync"
	"time"
)

// renewals remembers renewed tokens for a moment. A page sends several requests, which may all come with the old
// refresh token, and many providers accept it only once. The zero value is ready for use.
type renewals struct {
	mu sync.Mutex
	by map[string]*renewal // by the old refresh token
}

type renewal struct {
	began  time.Time
	done   chan struct{}
	tokens *tokens
	err    error
}

// remembered is for how long.
const remembered = 10 * time.Second

// get returns what renew returns. Concurrent calls, and those soon after a success, share one renewal.
func (r *renewals) get(refresh string, renew func() (*tokens, error)) (*tokens, error) {
	r.mu.Lock()
	for old, one := range r.by {
		if time.Since(one.began) > remembered {
			delete(r.by, old)
		}
	}

	one, there := r.by[refresh]
	if !there {
		one = &renewal{began: time.Now(), done: make(chan struct{})}
		if r.by == nil {
			r.by = map[string]*renewal{}
		}

		r.by[refresh] = one
	}
	r.mu.Unlock()
	if there {
		<-one.done
		return one.tokens, one.err
	}

	one.tokens, one.err = renew()
	close(one.done)
	if one.err != nil {
		r.mu.Lock()
		delete(r.by, refresh)
		r.mu.Unlock()
	}

	return one.tokens, one.err
}
