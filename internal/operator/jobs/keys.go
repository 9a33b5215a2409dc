package jobs

import (
	"maps"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
)

// FailingKey is a retry key of a subscriber whose calls in one partition are throttled (ADR 65).
type FailingKey struct {
	Key string
	// Aggregate, Stream and Reason describe a call that has failed.
	Aggregate string
	Stream    event.StreamKey
	Reason    string
	Since     time.Time
	// Probes counts the rounds of retries since then.
	Probes int
}

const (
	// minKeyFailures is how many jobs must fail in a row before their key is failing.
	minKeyFailures = 3
	// Up to maxKeySuccesses successes outweigh as many failures. They are forgotten after successMemory without one.
	maxKeySuccesses = 100
	successMemory   = 5 * time.Minute
	// failureMemory exceeds the time between two retries, so the failures of a job count while the job waits.
	failureMemory = 2 * MaxPause
)

// KeyHealth decides when retry keys begin to fail. Slow failures end after fast successes, so a few failures in a row
// prove nothing for a key that has many successes.
type KeyHealth map[string]keyCounts

type keyCounts struct {
	// failures counts the jobs whose first attempts have failed since the last success.
	successes, failures  int
	succeededAt, endedAt time.Time
}

// KeyChange is what an attempt has shown about its retry key. The zero value means nothing.
type KeyChange int

// The values of KeyChange.
const (
	KeyWorks KeyChange = iota + 1
	KeyFails
)

// Observe counts an attempt at a job, which is given as it was before the attempt.
func (h KeyHealth) Observe(job Row, verdict Verdict, now time.Time) KeyChange {
	key := job.RetryKey()
	if key == "" || verdict == Needless || verdict == Loaded || verdict == Permanent {
		return 0
	}

	counts := h[key]
	if now.Sub(counts.succeededAt) > successMemory {
		counts.successes = 0
	}

	if verdict != Failed && verdict != Unavailable {
		h[key] = keyCounts{successes: min(counts.successes+1, maxKeySuccesses), succeededAt: now, endedAt: now}
		return KeyWorks
	}

	if job.Attempts == 0 { // Otherwise, the retries of one refused job would make a quiet key fail.
		counts.failures++
	}
	if counts.failures >= minKeyFailures && counts.failures > counts.successes {
		delete(h, key)
		return KeyFails
	}

	counts.endedAt = now
	h[key] = counts
	return 0
}

// Expire forgets the keys without recent attempts.
func (h KeyHealth) Expire(now time.Time) {
	maps.DeleteFunc(h, func(_ string, counts keyCounts) bool { return now.Sub(counts.endedAt) > failureMemory })
}
