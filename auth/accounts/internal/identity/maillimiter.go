package identity

import (
	"maps"
	"sync"
	"time"
)

const (
	// mailInterval is the minimum time between two mails to the same address, for mails that any client can trigger
	// repeatedly.
	mailInterval = 15 * time.Minute
	// maxTrackedAddresses is the maximum number of addresses that are remembered.
	maxTrackedAddresses = 10_000
)

// mailLimiter limits this process to one mail per address in each mailInterval. The zero value is ready to use. It is
// safe for concurrent use.
type mailLimiter struct {
	mu sync.Mutex
	// lastSent maps an e-mail address to the time of the last mail to it.
	lastSent map[string]time.Time
}

// allow reports whether a mail may be sent to the address now. If so, it records the mail as sent.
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

// forget permits the next mail to the address immediately.
func (r *mailLimiter) forget(to string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.lastSent, to)
}

// makeRoom removes expired entries and, if that is not enough, arbitrary entries.
func (r *mailLimiter) makeRoom(now time.Time) {
	maps.DeleteFunc(r.lastSent, func(_ string, last time.Time) bool { return now.Sub(last) >= mailInterval })
	for to := range r.lastSent {
		if len(r.lastSent) < maxTrackedAddresses {
			return
		}

		delete(r.lastSent, to)
	}
}
