package counters

import (
	"sync"
	"time"
)

// probeInterval is the time between two statements while the breaker is open.
const probeInterval = time.Second

// breaker is a circuit breaker. While it is open, only one request in each probeInterval tries PostgreSQL, so a slow
// server neither delays the other requests nor gets more load. The zero value is closed. It is safe for concurrent use.
type breaker struct {
	mu sync.Mutex
	// nextProbe is zero while the breaker is closed.
	nextProbe time.Time
}

// allow reports whether a request may use PostgreSQL.
func (b *breaker) allow(now time.Time) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.nextProbe.IsZero() {
		return true
	}
	if now.Before(b.nextProbe) {
		return false
	}

	b.nextProbe = now.Add(probeInterval)
	return true
}

// open records a failure, and reports whether the breaker was closed.
func (b *breaker) open(now time.Time) (changed bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	changed = b.nextProbe.IsZero()
	b.nextProbe = now.Add(probeInterval)
	return changed
}

// close records a success, and reports whether the breaker was open.
func (b *breaker) close() (changed bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	changed = !b.nextProbe.IsZero()
	b.nextProbe = time.Time{}
	return changed
}
