package aggregates

import (
	"fmt"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// This file has the rules around the handler of a command, which the processor and package inmemory share.

// MaxEvents is the maximum number of events that one command can append.
const MaxEvents = 10_000

// CheckPreconditions returns the conflict of a command that expects another version, or whose deadline is not due at
// the time now. Otherwise it returns nil.
func CheckPreconditions(cmd *wire.Command, target Snapshot, now time.Time) *event.Rejection {
	if expected := cmd.ExpectedVersion; expected != nil && *expected != target.Version &&
		(*expected != 0 || target.Exists()) {
		return &event.Rejection{
			Code:    wire.CodeVersionConflict,
			Message: fmt.Sprintf("expected version %d of %s, but it is %d", *expected, cmd.Stream, target.Version),
		}
	}

	if cmd.Deadline != "" && !Due(target.State, cmd.Deadline, now) {
		return &event.Rejection{
			Code:    wire.CodeNotDue,
			Message: fmt.Sprintf("the deadline %s of %s is not due", cmd.Deadline, cmd.Stream),
		}
	}

	return nil
}

// CompleteCommand sets the version and the times with which a command is decided.
//
// The command of a deadline has a time if it is to take effect at its due time. That time comes from a row, which can
// be out of date, so the state's replaces it.
func CompleteCommand(cmd *wire.Command, target Snapshot, recorded time.Time) {
	cmd.RecordedTime = recorded
	cmd.Version = target.Version
	if cmd.Deadline != "" && !cmd.Time.IsZero() {
		cmd.Time = DueTime(DeadlineOf(target.State, cmd.Deadline).AsTime())
	}
	if cmd.Time.IsZero() {
		cmd.Time = recorded
	}

	cmd.Time = cmd.Time.Truncate(time.Microsecond)
}

// CheckEventCount rejects a decision with more than MaxEvents events.
func CheckEventCount(count int) error {
	if count <= MaxEvents {
		return nil
	}

	return event.Reject(wire.CodeEventTooLarge, "the command would append %d events; at most %d are allowed",
		count, MaxEvents)
}

// KindOf returns the kind of the outcome of a command whose decision has ended with a rejection.
func KindOf(rejection *event.Rejection, isTransaction bool) event.Kind {
	switch rejection.Code {
	case wire.CodeInvalidDataSubject, wire.CodeOutsideKey, wire.CodeStreamTooNew:
		return event.Invalid
	case wire.CodeInvalid:
		if isTransaction { // It has derived an invalid step or stream ID from the command.
			return event.Invalid
		}
	}

	return event.Rejected
}
