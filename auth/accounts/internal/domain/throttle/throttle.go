// Package throttle decides when another attempt is allowed after failures. The delay grows with the number of
// failures, and no attempt is allowed once the failures reach a ceiling. The deciders for users and for sources
// (network addresses) both use this package, and each defines which failures count.
package throttle

import (
	"time"

	"github.com/cqrsflow/cqrsflow/event"
)

// CodeTooManyAttempts rejects an attempt, temporarily or, at the ceiling, permanently. The meaning of the code never
// changes.
const CodeTooManyAttempts = "too_many_attempts"

// AttemptTimeout is how long an attempt may take. An attempt that is not completed in time counts as failed.
const AttemptTimeout = 60 * time.Second

// Policy defines how failures slow attempts down. Attempts that have begun but not ended must be counted as failures.
// Otherwise, any number of guesses could be made in parallel.
type Policy struct {
	// DelayAfter is the number of failures after which the first delay applies.
	DelayAfter int
	// InitialDelay is the first delay. Each further failure doubles it, up to MaxDelay.
	InitialDelay, MaxDelay time.Duration
	// Ceiling is the number of failures after which no more attempts are possible; 0 means no ceiling.
	Ceiling int
	// Reserved is the number of attempts just below Ceiling that are allowed only if they are exempt, such as attempts
	// from a device that the user has logged in from.
	Reserved int
}

// Delay returns the time that must pass between the last failure and the next attempt, after the given number of
// failures.
func (p Policy) Delay(failures int) time.Duration {
	if failures < p.DelayAfter {
		return 0
	}

	delay := p.InitialDelay
	for range failures - p.DelayAfter {
		delay *= 2
		if delay >= p.MaxDelay {
			return p.MaxDelay
		}
	}

	return min(delay, p.MaxDelay)
}

// Check returns a rejection with CodeTooManyAttempts if there have been too many failures to allow an attempt now.
// lastFailure is the time of the most recent failure. Exempt attempts are never delayed, and only the ceiling applies
// to them.
func (p Policy) Check(failures int, lastFailure, now time.Time, exempt bool) error {
	ceiling := p.Ceiling
	if !exempt {
		ceiling -= p.Reserved
	}
	if p.Ceiling > 0 && failures >= ceiling {
		return Reject(p.MaxDelay)
	}

	if wait := lastFailure.Add(p.Delay(failures)).Sub(now); wait > 0 && !exempt {
		return Reject(wait)
	}

	return nil
}

// Reject returns the rejection of an attempt, which states in whole seconds when to try again. The rejection reveals
// nothing else, because clients must not be able to distinguish between locked, slowed-down and unknown accounts.
func Reject(wait time.Duration) error {
	seconds := int64((wait + time.Second - 1) / time.Second) // rounded up
	return event.Reject(CodeTooManyAttempts, "too many attempts; try again in %d s", seconds)
}
