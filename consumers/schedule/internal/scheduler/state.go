package scheduler

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/consumers/schedule/internal/calendar"
	"github.com/cqrsflow/cqrsflow/internal/wire"
)

const (
	// idleStep is how often an idle schedule moves doneUntil to the current time. A changed expression therefore
	// applies from its deployment on, and not from the last run.
	idleStep = time.Minute
	// maxErrorBytes limits the stored text of an error. The log has the whole text.
	maxErrorBytes = 1000
)

// errLeaseLost means that another process has taken the lease, or may soon take it.
var errLeaseLost = errors.New("the lease of the schedule was lost")

// state is the row of a schedule. Times that are not set are zero.
type state struct {
	// doneUntil is the time up to which all occurrences have succeeded or were skipped.
	doneUntil time.Time
	// requestedAt is the time of an additional occurrence that an operator has requested.
	requestedAt time.Time
	// lastSuccess is the latest occurrence that has succeeded.
	lastSuccess time.Time

	// attempts counts the runs of the pending occurrence. lastError and retryAt are set after a run has failed.
	attempts  int
	lastError string
	retryAt   time.Time

	// lease is the zero value if no process runs the schedule.
	lease lease
}

// lease is the right of one process to run a schedule.
type lease struct {
	// token is unique for each run. owner names the process, for operators.
	token, owner string
	// until is a time of the database's clock.
	until time.Time
	// at is the occurrence that is running. It is zero if an operator has skipped it, and the run has not ended yet.
	at time.Time
}

// clocks contains the readings of the current time.
type clocks struct {
	// app is the application's time that both this process and the database have reached. It decides what is due.
	app time.Time
	// shared is the application's time according to the database alone, on which all processes agree.
	shared time.Time
	// database is the real time according to the database, for leases.
	database time.Time
}

// pending returns the earliest occurrence that is not done. It may be in the future.
func (s *state) pending(cal calendar.Calendar) time.Time {
	next := cal.Next(s.doneUntil)
	if !s.requestedAt.IsZero() && s.requestedAt.Before(next) {
		return s.requestedAt.In(cal.Location())
	}

	return next
}

// isDue reports whether the pending occurrence should have started.
func (s *state) isDue(cal calendar.Calendar, now clocks) bool { return !s.pending(cal).After(now.app) }

// problem returns why the schedule does not run as it should, or "".
func (s *state) problem(now clocks) string {
	// An operator can skip an occurrence in advance, but only wrong clocks let one succeed in advance.
	if s.lastSuccess.Sub(now.shared) > wire.MaxClockSkew {
		return fmt.Sprintf("the occurrences until %s have already run, because the clocks were ahead; the schedule "+
			"continues after that time, or from now on if it is reset", s.lastSuccess.UTC().Format(time.RFC3339))
	}

	return s.lastError
}

// isLeased reports whether a process may still be running the schedule.
func (s *state) isLeased(now clocks) bool { return now.database.Before(s.lease.until) }

// poll takes the offered lease for the pending occurrence, if that occurrence should run now. retryPause returns
// the pause after a number of attempts.
func (s *state) poll(cal calendar.Calendar, now clocks, offered lease, retryPause func(attempts int) time.Duration) {
	if s.isLeased(now) {
		return
	}

	if !s.lease.at.IsZero() {
		s.lastError = fmt.Sprintf("the process %s ended, or lost its connection, during the run", s.lease.owner)
		// The run may be the cause, for example by exhausting the memory. Without a pause, it would end one process
		// after the other, and take the API down.
		if s.attempts > 1 {
			s.retryAt = now.app.Add(retryPause(s.attempts))
		}
	}

	s.lease = lease{}
	if !s.isDue(cal, now) {
		s.clearAttempts() // a changed expression may have removed the occurrence that was failing
		if now.app.Sub(s.doneUntil) >= idleStep {
			s.doneUntil = now.app
		}

		return
	}

	if now.app.Before(s.retryAt) {
		return
	}

	s.attempts++
	s.lease = offered
	s.lease.at = s.pending(cal)
}

// renew extends the lease with the token. A lease that has expired can be renewed until another process has noticed.
func (s *state) renew(token string, until time.Time) error {
	if s.lease.token != token {
		return errLeaseLost
	}

	s.lease.until = until
	return nil
}

// finish releases the lease with the token, and records the result of its run. After an error, the next attempt is
// made at retryAt.
func (s *state) finish(token string, runErr error, retryAt time.Time) error {
	if s.lease.token != token {
		return errLeaseLost
	}

	at := s.lease.at
	s.lease = lease{}
	switch {
	case at.IsZero(): // skipped
	case runErr == nil:
		s.lastSuccess = at
		s.complete(at)
	case errors.Is(runErr, errStopping): // no failure: another process continues at once
	default:
		s.lastError = storableText(runErr)
		s.retryAt = retryAt
	}

	return nil
}

// complete marks an occurrence as done.
func (s *state) complete(at time.Time) {
	if at.After(s.doneUntil) {
		s.doneUntil = at
	}

	if !s.requestedAt.After(at) {
		s.requestedAt = time.Time{}
	}

	s.clearAttempts()
}

func (s *state) clearAttempts() {
	s.attempts = 0
	s.lastError = ""
	s.retryAt = time.Time{}
}

// runNow ends the pause before a retry. If no occurrence is due, it adds one at the current time.
func (s *state) runNow(cal calendar.Calendar, now clocks) error {
	if s.isLeased(now) {
		return conflictf("The schedule is running already, in the process %s.", s.lease.owner)
	}

	s.retryAt = time.Time{}
	if !s.isDue(cal, now) {
		s.requestedAt = now.shared.Truncate(time.Second)
	}

	return nil
}

// skip marks the pending occurrence as done, and asks its run to end. expected must be the time of that occurrence. If
// expected is zero, the occurrence must be due. Both rules keep a late or repeated request from skipping the next one.
func (s *state) skip(cal calendar.Calendar, now clocks, expected time.Time) error {
	at := s.pending(cal)
	if expected.IsZero() && !s.isDue(cal, now) {
		return conflictf("No occurrence is due. To skip the next one, name its time, %s.", at.Format(time.RFC3339))
	}

	if !expected.IsZero() && !expected.Equal(at) {
		return conflictf("Only the next occurrence can be skipped, which is %s.", at.Format(time.RFC3339))
	}

	s.complete(at)
	s.lease.at = time.Time{}
	return nil
}

// ConflictError means that the state of a schedule does not allow an operator's request.
type ConflictError struct {
	// Detail is written for the operator.
	Detail string
}

func (e *ConflictError) Error() string { return e.Detail }

func conflictf(format string, args ...any) error {
	return &ConflictError{Detail: fmt.Sprintf(format, args...)}
}

// storableText returns the text of an error, shortened and without the bytes that PostgreSQL rejects. It is not empty.
func storableText(err error) string {
	text := cmp.Or(err.Error(), "an error without a text")
	if len(text) > maxErrorBytes {
		text = text[:maxErrorBytes] + "…"
	}

	return strings.ToValidUTF8(strings.ReplaceAll(text, "\x00", "\uFFFD"), "\uFFFD")
}
