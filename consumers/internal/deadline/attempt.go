package deadline

import (
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

const (
	// reportAfter is the number of commands that may leave a stream due before that is logged. They take about a
	// minute.
	reportAfter = 7
	// reportCatchUpAfter is the same for commands that each move the deadline forward, but not yet into the future.
	reportCatchUpAfter = 100
	// minProgress is how far a command must move a deadline so that the next command is sent without a pause.
	minProgress = time.Second
)

// attemptState records the attempts for a stream that is due. A stream can stay due because its row is behind, because
// the command changed nothing, or because the command's events did not end the deadline.
type attemptState struct {
	// version is that of the stream's row.
	version event.Version
	// latestDue is the latest time that the deadline has had, and catchUps the number of commands that have raised it.
	latestDue time.Time
	catchUps  int
	// decided is the number of commands that were decided at this version.
	decided int
	// appendedUntil is the version of the stream after the latest command that appended events.
	appendedUntil event.Version
	// repeats is the number of commands that were decided since the deadline last made progress, at any version.
	repeats int
	// next is the earliest time of the next attempt.
	next time.Time
	// hasFailed is true if the last command has failed because of a bug, which further attempts do not correct.
	hasFailed bool
	// reported is true if the stream has been logged as stuck.
	reported bool
}

// observe updates the state for the stream's current row.
func (a *attemptState) observe(row readstore.DueStream) {
	if row.Version == a.version {
		return
	}

	if a.appendedUntil == 0 {
		*a = attemptState{version: row.Version, latestDue: row.Due}
		return
	}

	// A deadline that is set to about the time of each command would be due forever, unlike one that catches up.
	isSetToNow := !row.Due.Before(row.Updated) && row.Due.Before(row.Updated.Add(minProgress))
	if !row.Due.Before(a.latestDue.Add(minProgress)) && !isSetToNow {
		next := attemptState{version: row.Version, latestDue: row.Due}
		if row.Due.Before(row.Updated) {
			next.catchUps = a.catchUps + 1
			next.reported = a.reported
		}

		*a = next
		return
	}

	if row.Due.After(a.latestDue) {
		a.latestDue = row.Due
	}

	a.version = row.Version
	a.decided = 0
}

// maySend reports whether the command should be sent at the given time. After a command has appended events, only the
// row that includes them shows whether the stream is still due.
func (a *attemptState) maySend(now time.Time) bool {
	return a.version >= a.appendedUntil && !now.Before(a.next)
}

// addOutcome records the outcome of a command. The pause doubles with each command that leaves the stream due.
func (a *attemptState) addOutcome(outcome *wire.Outcome, now time.Time) {
	if outcome.Code == wire.CodeLegalHold { // The stream is meant to stay due until the hold ends.
		a.next = now.Add(maxResendDelay)
		a.decided++
		a.repeats = 0
		a.hasFailed = false
		a.reported = false
		return
	}

	if len(outcome.Events) > 0 {
		a.appendedUntil = outcome.Version
	}

	maxDelay := maxResendDelay
	if outcome.IsReleaseMismatch() {
		maxDelay = maxMismatchDelay
	}

	a.next = now.Add(min(sweepInterval<<min(a.repeats, maxDoublings), maxDelay))
	a.hasFailed = outcome.Code == wire.CodeInternal || outcome.Code == wire.CodeOutsideKey ||
		outcome.Code == wire.CodeDeadlineUnchanged
	a.decided++
	a.repeats++
}

// needsReport reports whether the stream is stuck, and has not been logged yet.
func (a *attemptState) needsReport() bool {
	return !a.reported && (a.hasFailed || a.repeats >= reportAfter || a.catchUps >= reportCatchUpAfter)
}
