package limit

import (
	"fmt"
	"hash/maphash"
	"sync"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
)

// Limit is the rate limit of one key: at most Requests in any Window.
type Limit struct {
	// Name is the limit's name in the headers RateLimit and RateLimit-Policy.
	Name     string
	Requests int
	Window   time.Duration
}

// Decision is a Limiter's result for one request.
type Decision struct {
	Allowed bool
	// Limit is the number of requests per window. Remaining is the number of requests that are still allowed.
	Limit, Remaining int
	// Reset is the time until more requests are available. If Remaining is 0, the caller should try again after Reset.
	Reset time.Duration
}

// MaxKeys is the largest number of keys that a Limiter holds. Without it, a client could exhaust the memory.
const MaxKeys = 1 << 20

const (
	// shardCount is the number of shards of a Limiter.
	shardCount = 64
	// maxKeysPerShard is each shard's share of MaxKeys.
	maxKeysPerShard = MaxKeys / shardCount
	// minSweepSize is the smallest number of entries at which a shard removes idle entries.
	minSweepSize = 64
)

// Limiter counts requests by key. It is divided into shards, so that callers rarely wait for each other. Create it
// with New; the zero value is not usable. It is safe for concurrent use.
type Limiter struct {
	// seed is for the hash that selects the shard of a key.
	seed maphash.Seed
	// began is when the Limiter was created. All other times are durations since then.
	began  time.Time
	clock  func() time.Time
	shards [shardCount]shard
}

// shard holds a share of a Limiter's keys, under a separate lock.
type shard struct {
	mu      sync.Mutex
	entries map[string]*entry
	// sweepAt is the number of entries at which idle entries are removed.
	sweepAt int
}

// entry holds the counts of one key.
type entry struct {
	// length is the length of the limit's window. If it changes, the entry starts again from zero.
	length time.Duration
	window window
	// blockedUntil is the time until which all requests are rejected. See Limiter.Block.
	blockedUntil time.Duration
}

// New returns a Limiter. If clock is nil, it uses time.Now.
func New(clock func() time.Time) *Limiter {
	if clock == nil {
		clock = time.Now
	}

	return &Limiter{seed: maphash.MakeSeed(), clock: clock, began: clock()}
}

// Take counts n requests against the limit for key, and reports whether they are allowed. Rejected requests do not
// count. The key identifies the limit and the caller, such as "requests 1s user:u-1" or "guesses 1m0s address
// 192.0.2.7". The error wraps event.ErrInvalid if the limit is invalid, and event.ErrUnavailable if more than MaxKeys
// keys are in use.
func (l *Limiter) Take(key string, limit Limit, n int) (Decision, error) {
	if limit.Requests < 1 || limit.Window < time.Millisecond {
		return Decision{}, fmt.Errorf("%w: the limit %q is %d requests in %v; it must be at least 1, in at least 1ms",
			event.ErrInvalid, limit.Name, limit.Requests, limit.Window)
	}

	now := l.clock().Sub(l.began) // monotonic, so a change of the system clock has no effect
	s := l.shardOf(key)
	s.mu.Lock()
	defer s.mu.Unlock()
	e, err := s.entry(key, limit.Window, now)
	if err != nil {
		return Decision{}, err
	}

	if now < e.blockedUntil {
		return Decision{Limit: limit.Requests, Reset: e.blockedUntil - now}, nil
	}

	d := Decision{Limit: limit.Requests}
	d.Allowed, d.Remaining, d.Reset = e.window.take(now, e.length, limit.Requests, n)
	return d, nil
}

// Block is for n requests that Take has allowed, but that a shared limit has rejected. It removes them from the count,
// because rejected requests do not count, and rejects all requests for the key for the given time, so that they need
// not be counted in the shared limit. The time must not be longer than the limit's window.
func (l *Limiter) Block(key string, n int, duration time.Duration) {
	now := l.clock().Sub(l.began)
	s := l.shardOf(key)
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := s.entries[key]; e != nil {
		e.window.remove(n)
		e.blockedUntil = now + duration
	}
}

func (l *Limiter) shardOf(key string) *shard {
	return &l.shards[maphash.String(l.seed, key)%uint64(len(l.shards))]
}

// entry returns the entry of a key, and creates it if necessary. The caller must hold the shard's lock.
func (s *shard) entry(key string, windowLength, now time.Duration) (*entry, error) {
	if e := s.entries[key]; e != nil && e.length == windowLength {
		return e, nil
	}

	if s.entries == nil {
		s.entries = map[string]*entry{}
		s.sweepAt = minSweepSize
	}

	// A sweep visits every entry. To keep that cheap, the next sweep waits until the number of entries has doubled.
	if len(s.entries) >= s.sweepAt {
		for k, e := range s.entries {
			if e.window.idle(now, e.length) {
				delete(s.entries, k)
			}
		}

		s.sweepAt = min(max(minSweepSize, 2*len(s.entries)), maxKeysPerShard)
	}

	if len(s.entries) >= maxKeysPerShard {
		return nil, fmt.Errorf("%w: more than %d keys are in use", event.ErrUnavailable, MaxKeys)
	}

	e := &entry{length: windowLength}
	s.entries[key] = e
	return e, nil
}
