package identity

import (
	"maps"
	"sync"
	"time"
)

const (
	// mailInterval is the minimum time between two mails to an address that strangers can enter as often as they like.
	mailInterval = 15 * time.Minute
	// maxTrackedAddresses is the maximum number of addresses that are remembered.
	maxTrackedAddresses = 10_000
)

// mailLimiter remembers for mailInterval which addresses got a mail from this process. The zero value is ready to use.
// It is safe for concurrent use.
type mailLimiter struct {
	mu       sync.Mutex
	lastSent map[string]time.Time
}

// allow reports whether nothing was sent to that address within the interval, and records that something is sent now.
func (r *mailLimiter) allow(to string, now time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if last, ok := r.lastSent[to]; ok && now.Sub(last) < mailInterval {
		return false
	}
	if r.lastSent == nil {
		r.lastSent = map[string]time.Time{}
	}
	if len(r.lastSent) >= maxTrackedAddresses {
		r.makeRoom(now)
	}

	r.lastSent[to] = now
	return true
}

// makeRoom removes entries that are no longer needed or, if that is not enough, arbitrary ones.
func (r *mailLimiter) makeRoom(now time.Time) {
	maps.DeleteFunc(r.lastSent, func(_ string, last time.Time) bool { return now.Sub(last) >= mailInterval })
	for to := range r.lastSent {
		if len(r.lastSent) < maxTrackedAddresses {
			return
		}

		delete(r.lastSent, to)
	}
}
