package wire

import (
	"errors"
	"regexp"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
)

// A command that is rejected while it is prepared may be the retry of an accepted command, and only the processor
// knows that. So the command is published with a mark. The processor never decides it: it returns the outcome of the
// accepted attempt, or else refuses the command with the code in the mark.

// rejectedMark begins Command.Prepared of such a command, and is followed by the code. The message stays in the
// sender's process, because it can quote personal data.
const rejectedMark = "rejected:"

var markableCode = regexp.MustCompile(`^[a-z][a-z0-9_]{0,63}$`)

// MarkRejected marks a command whose preparation has ended with an error. It reports false if the error is no
// rejection, so that the command must not be published.
func (c *Command) MarkRejected(err error) bool {
	rejection, ok := errors.AsType[*event.Rejection](err)
	if !ok || rejection.Code == CodeInternal {
		return false
	}

	c.Rejection = rejection
	c.Prepared = rejectedMark + rejection.Code
	return true
}

// MarkedRejection returns the processor's refusal of a marked command, or nil if the command has no mark.
func (c *Command) MarkedRejection() *event.Rejection {
	code, isMarked := strings.CutPrefix(c.Prepared, rejectedMark)
	if !isMarked {
		return nil
	}
	if !markableCode.MatchString(code) {
		code = CodeInvalid
	}

	return &event.Rejection{Code: code, Message: "the command was rejected while it was prepared"}
}

// RestoreRejection returns the outcome of the command with the details that its mark lacks.
func (c *Command) RestoreRejection(outcome Outcome) Outcome {
	if c.Rejection != nil && outcome.Kind == event.Invalid && outcome.Code == c.MarkedRejection().Code {
		outcome.Code = c.Rejection.Code
		outcome.Message = c.Rejection.Message
		outcome.Fields = c.Rejection.Fields
	}

	return outcome
}
