package identity

import (
	"maps"
	"sync"
	"time"
)

const (
	// mailInterval is the minimum time between two mails to an address that strangers can enter as often as they like.
	mailInterval = 15 * time.Minute
	// recentMost is the maximum number of addresses that are remembered.
	recentMost = 10_000
)

// recent remembers for mailInterval which addresses got a mail from this process. The zero value is ready to use. It is
// safe for concurrent use.
type recent struct {
	mu   sync.Mutex
	last map[string]time.Time
}

// first reports whether nothing was sent to that address within the interval, and records that something is sent now.
func (r *recent) first(to string, now time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if last, ok := r.last[to]; ok && now.Sub(last) < mailInterval {
		return false
	}
	if r.last == nil {
		r.last = map[string]time.Time{}
	}
	if len(r.last) >= recentMost {
		r.makeRoom(now)
	}

	r.last[to] = now
	return true
}

// makeRoom removes entries that are no longer needed or, if that is not enough, arbitrary ones.
func (r *recent) makeRoom(now time.Time) {
	maps.DeleteFunc(r.last, func(_ string, last time.Time) bool { return now.Sub(last) >= mailInterval })
	for to := range r.last {
		if len(r.last) < recentMost {
			return
		}

		delete(r.last, to)
	}
}
