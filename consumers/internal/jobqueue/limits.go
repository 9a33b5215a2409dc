package jobqueue

import (
	"time"
)

// Policy limits the attempts at the jobs of a shard.
type Policy struct {
	// RetryFor is how long a job may wait. 0 means no limit.
	RetryFor time.Duration
	// Concurrency limits the calls in progress, and KeyConcurrency those for one retry key.
	Concurrency, KeyConcurrency int
	// FailedRetriesPerSecond keeps many waiting jobs from slowing down other work. 0 means no limit.
	FailedRetriesPerSecond float64
}

// maxRunningBytes is the size of the records of the calls in progress at which no further call starts.
const maxRunningBytes = 32 << 20

// room is the number of further calls that a shard or a key can take.
type room struct {
	calls int
	// retries is how many of these calls may be retries or probes.
	retries int
}

// newRoom gives retries half of the calls, so that jobs that always time out leave room for the others.
func newRoom(limit int) room { return room{calls: limit, retries: max(limit/2, 1)} }

func (r room) fits(isRetry bool) bool { return r.calls > 0 && (!isRetry || r.retries > 0) }

func (r *room) take(isRetry bool) {
	r.calls--
	if isRetry {
		r.retries--
	}
}

// limits is the room that the calls in progress leave in a shard, and for each of their retry keys.
type limits struct {
	shard   room
	bytes   int
	keys    map[string]room
	idleKey room
}

func newLimits(policy Policy, running map[string]call) *limits {
	l := &limits{
		shard:   newRoom(policy.Concurrency),
		bytes:   maxRunningBytes,
		keys:    map[string]room{},
		idleKey: newRoom(policy.KeyConcurrency),
	}
	for _, c := range running {
		l.take(c)
	}

	return l
}

func (l *limits) roomOf(key string) room {
	if left, hasCalls := l.keys[key]; hasCalls {
		return left
	}

	return l.idleKey
}

func (l *limits) fits(c call) bool {
	fitsKey := c.RetryKey() == "" || l.roomOf(c.Key).fits(c.isRetry)
	return fitsKey && l.shard.fits(c.isRetry || c.isProbe)
}

func (l *limits) take(c call) {
	l.shard.take(c.isRetry || c.isProbe)
	l.bytes -= len(c.Record)
	if key := c.RetryKey(); key != "" {
		left := l.roomOf(key)
		left.take(c.isRetry)
		l.keys[key] = left
	}
}

// demand describes the calls that fit.
func (l *limits) demand() demand {
	wanted := demand{calls: l.shard.calls, bytes: l.bytes, skipsRetries: l.shard.retries <= 0}
	for key, left := range l.keys {
		if left.calls <= 0 {
			wanted.busyKeys = append(wanted.busyKeys, key)
		}
		if left.retries <= 0 {
			wanted.retryingKeys = append(wanted.retryingKeys, key)
		}
	}

	return wanted
}
