package jobs

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode"

	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// Row is a job of a subscriber or an inbound topic, as package jobqueue stores it. Backups contain its JSON.
type Row struct {
	Subject
	// OrderKey is the same for the jobs of a consumer that are attempted one after the other.
	OrderKey string `json:"orderKey"`
	// Key is Job.Key. For an event, it is the retry key, or "" if the event depends on nothing but its stream.
	Key string `json:"key,omitempty"`
	// Record is the JSON of a Record. If it is nil, the first attempt reads the event from the log.
	Record json.RawMessage `json:"record,omitempty"`
	// ReadAgain is true if an operator has had the input repeated.
	ReadAgain   bool   `json:"readAgain,omitempty"`
	State       State  `json:"state"`
	NeedsReview bool   `json:"needsReview,omitempty"`
	Attempts    int    `json:"attempts,omitempty"`
	Error       string `json:"error,omitempty"`
	// Since is Job.Since, from which RetryFor counts. CreatedAt is when the job was stored.
	Since     time.Time `json:"since"`
	CreatedAt time.Time `json:"createdAt"`
	// RetryAt is the time of the next attempt. The zero time means at once.
	RetryAt time.Time `json:"retryAt,omitzero"`
}

// NewOrderKey returns the Row.OrderKey for a stream, or for the key of a record. It does not reveal that key.
func NewOrderKey(consumer, key string) string { return string(NewID(consumer, key)) }

// EventRow returns the row of an event that begins to wait.
func EventRow(consumer string, subject Subject, now time.Time) Row {
	orderKey := NewOrderKey(consumer, subject.StreamName())
	return Row{Subject: subject, OrderKey: orderKey, State: Waiting, Since: now, CreatedAt: now}
}

// RetryKey returns the key whose calls are limited together, or "".
func (r Row) RetryKey() string {
	if r.Source != SourceEvents {
		return ""
	}

	return r.Key
}

// Verdict is how an attempt has ended.
type Verdict int

// The verdicts.
const (
	// Succeeded and Needless end the job. Only Succeeded shows that its retry key works.
	Succeeded Verdict = iota + 1
	Needless
	// Loaded means that the attempt has only read the job's record, and has made no call.
	Loaded
	// Continued means that the call has done a part of the work.
	Continued
	// Failed makes the job wait until RetryFor ends. So does Stalled, which is no failure of the retry key.
	Failed
	Stalled
	// Unavailable makes the job wait without a limit.
	Unavailable
	// Permanent means that a retry would not help.
	Permanent
)

// IsDone reports whether the verdict ends a job.
func (v Verdict) IsDone() bool { return v == Succeeded || v == Needless }

// Result is the result of an attempt.
type Result struct {
	Verdict Verdict
	// Err is nil unless the attempt has failed. consumers.RetryAfter sets the pause before the next attempt.
	Err error
}

const (
	// ContinuePause is the pause after Continued. It limits the load from a handler that never finishes.
	ContinuePause = 100 * time.Millisecond
	// MinPause is the first pause between two attempts.
	MinPause = time.Second
	// MaxPause is the limit up to which that pause doubles.
	MaxPause = 5 * time.Minute
	// maxDelay limits a pause that a handler asks for, which usually comes from another system.
	maxDelay = 24 * time.Hour
	// maxErrorBytes limits Row.Error.
	maxErrorBytes = 2 << 10
)

// After returns a waiting job as it is after an attempt that has ended at a time. retryFor is how long the job may
// wait, or 0 if there is no limit. If the job is done, the result has no meaning.
func (r Row) After(result Result, now time.Time, retryFor time.Duration) Row {
	r.RetryAt = time.Time{}
	if result.Verdict.IsDone() || result.Verdict == Loaded {
		return r
	}

	if result.Verdict == Continued {
		r.Attempts = 0
		r.Error = "its handler has more work"
		r.Since = now
		r.RetryAt = now.Add(ContinuePause)
		return r
	}

	r.Attempts++
	r.Error = Printable(cmp.Or(result.Err.Error(), "an error without a text"))
	remaining := maxDelay
	if retryFor > 0 && result.Verdict != Unavailable {
		remaining = r.Since.Add(retryFor).Sub(now)
	}

	pause := r.pause(result.Err, now, remaining)
	switch {
	case result.Verdict == Permanent:
	case remaining <= 0:
		r.Error = fmt.Sprintf("gave up after %v: %s", retryFor, r.Error)
	case pause > remaining: // By then, the other system may have forgotten the idempotency key.
		r.Error = fmt.Sprintf("gave up, because the requested delay of %v ends after RetryFor: %s", pause, r.Error)
	default:
		r.RetryAt = now.Add(pause)
		return r
	}

	r.State = Dead
	r.Since = now
	return r
}

func (r Row) pause(err error, now time.Time, remaining time.Duration) time.Duration {
	var delayed interface{ RetryDelay() time.Duration }
	if errors.As(err, &delayed) {
		return min(max(delayed.RetryDelay(), MinPause), maxDelay)
	}

	doublings := r.Attempts - 1
	if errors.Is(err, wire.ErrReleaseMismatch) {
		doublings /= wire.MismatchAttemptsPerDoubling
	}

	// After an operator's retry, the job has many attempts, but its pauses begin anew.
	waited := max(now.Sub(r.Since), MinPause)
	return min(backoff.Pause(MinPause, MaxPause, doublings), waited, remaining)
}

// Printable makes an error message safe for PostgreSQL and for terminals. The message may quote a foreign record.
func Printable(message string) string {
	if len(message) > maxErrorBytes {
		message = message[:maxErrorBytes] + "…"
	}

	return strings.Map(func(r rune) rune { // Map also replaces invalid UTF-8.
		if unicode.IsControl(r) {
			return ' '
		}

		return r
	}, message)
}
