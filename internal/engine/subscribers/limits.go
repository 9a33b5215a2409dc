package subscribers

import (
	"cmp"

	"github.com/cqrsflow/cqrsflow/internal/engine/pgstore"
)

// The defaults of subscriber.Spec. With keys, a few endpoints that hang leave room for the others, even before their
// calls have timed out.
const (
	defaultConcurrency      = 16
	defaultKeyedConcurrency = 64
	defaultKeyConcurrency   = 4
)

func (s *Subscriber) concurrency() int {
	if s.RetryKey == nil {
		return cmp.Or(s.Concurrency, defaultConcurrency)
	}

	return cmp.Or(s.Concurrency, max(defaultKeyedConcurrency, s.KeyConcurrency))
}

// room is the number of further calls that a partition or a key can take.
type room struct {
	calls int
	// retries is how many of these calls may be retries or probes.
	retries int
}

// newRoom gives retries half of the calls, so that events that always time out leave room for the others.
func newRoom(limit int) room { return room{calls: limit, retries: max(limit/2, 1)} }

func (r room) fits(isRetry bool) bool { return r.calls > 0 && (!isRetry || r.retries > 0) }

func (r *room) take(isRetry bool) {
	r.calls--
	if isRetry {
		r.retries--
	}
}

// limits is the room that the calls in progress leave in a partition, and for each of their keys.
type limits struct {
	partition room
	keys      map[string]room
	idleKey   room
}

func newLimits(s *Subscriber, running map[int64]pgstore.Call) *limits {
	l := &limits{
		partition: newRoom(s.concurrency()),
		keys:      map[string]room{},
		idleKey:   newRoom(cmp.Or(s.KeyConcurrency, defaultKeyConcurrency)),
	}
	for _, call := range running {
		l.take(call)
	}

	return l
}

func (l *limits) roomOf(key string) room {
	if left, hasCalls := l.keys[key]; hasCalls {
		return left
	}

	return l.idleKey
}

func (l *limits) fits(call pgstore.Call) bool {
	return l.partition.fits(call.HasFailed || call.IsProbe) && l.roomOf(call.Key).fits(call.HasFailed)
}

func (l *limits) take(call pgstore.Call) {
	l.partition.take(call.HasFailed || call.IsProbe)
	left := l.roomOf(call.Key)
	left.take(call.HasFailed)

	// A key has one probe at a time. But an untried event does not wait for an event that may always time out.
	switch {
	case call.IsProbe && call.HasFailed:
		left.retries = 0
	case call.IsProbe:
		left.calls = 0
	}

	l.keys[call.Key] = left
}

// demand describes the calls that fit.
func (l *limits) demand() pgstore.Demand {
	demand := pgstore.Demand{Limit: l.partition.calls, SkipRetries: l.partition.retries <= 0}
	for key, left := range l.keys {
		if left.calls <= 0 {
			demand.BusyKeys = append(demand.BusyKeys, key)
		}
		if left.retries <= 0 {
			demand.RetryingKeys = append(demand.RetryingKeys, key)
		}
	}

	return demand
}
