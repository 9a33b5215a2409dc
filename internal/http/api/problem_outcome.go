package api

import (
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// ProblemOfOutcome returns the problem for a command that was refused.
func ProblemOfOutcome(outcome wire.Outcome) *Problem {
	if outcome.IsReleaseMismatch() {
		return Unavailable(outcome.Message)
	}

	var code string // selects the status and the title
	switch outcome.Kind {
	case event.Rejected:
		code = rejectedProblemCode(outcome.Code)
	case event.Conflict:
		code = CodeConflict
	case event.Invalid:
		code = invalidProblemCode(outcome.Code)
	case event.Denied:
		if outcome.Code == wire.CodePrincipalExpired { // the command waited too long in this process
			return Unavailable(outcome.Message)
		}

		code = CodeDenied
	default:
		return NewProblem(CodeInternal,
			"This version of the server does not know the kind of the outcome.")
	}

	problem := NewProblem(code, outcome.Message)
	if outcome.Code != "" {
		problem.Code = outcome.Code
	}

	return problem
}

// ProblemOfRejection returns the problem for a rejection that a producer.Client has returned. A rejection lacks the
// kind of its outcome, so the kind is derived from the code.
func ProblemOfRejection(rejection *event.Rejection) *Problem {
	if rejection.Code == CodeUnknownCommand { // For a release mismatch, the client would have returned no rejection.
		return NewProblem(CodeUnknownCommand, rejection.Message)
	}

	outcome := wire.Outcome{Kind: event.Rejected, Code: rejection.Code, Message: rejection.Message}
	switch code := rejection.Code; {
	case code == wire.CodeVersionConflict:
		outcome.Kind = event.Conflict
	case code == wire.CodePermissionDenied, code == wire.CodePrincipalInvalid,
		code == wire.CodePrincipalExpired, code == wire.CodeLegalHold:
		outcome.Kind = event.Denied
	case code == invalidProblemCode(code), code == wire.CodeInvalidDataSubject:
		outcome.Kind = event.Invalid
	}

	problem := ProblemOfOutcome(outcome)
	problem.Errors = rejection.Fields
	return problem
}

// rejectedProblemCode returns the kind of problem for the code of a rejected command.
func rejectedProblemCode(outcomeCode string) string {
	switch outcomeCode {
	case wire.CodeInternal: // the aggregate failed; no business rule rejected the command
		return CodeInternal
	case wire.CodeStreamUndecodable:
		return CodeUndecodable
	case CodeOutsideBoundary:
		return outcomeCode
	default:
		return CodeRejected
	}
}

// invalidProblemCode returns the kind of problem for the code of an invalid command.
func invalidProblemCode(outcomeCode string) string {
	switch outcomeCode {
	case CodeReused, CodeMalformedCommand, CodeWrongPartition,
		CodeEventTooLarge, CodeNoTenant, CodeStepOnly, CodeOutsideKey:
		return outcomeCode
	default:
		return CodeInvalid
	}
}
