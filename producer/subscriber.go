package producer

import (
	"errors"
	"fmt"
	"slices"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/causation"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

var errIDInSubscriber = consumers.DeadLetter(fmt.Errorf("%w: a subscriber cannot use producer.WithID, because its "+
	"commands get permanent IDs from its event; remove the option, or use producer.WithIdempotencyKey",
	event.ErrInvalid))

// differentCommandAdvice completes the error of a command whose ID an earlier call has used for another command.
const differentCommandAdvice = "an earlier call for this event has sent a different command to the stream, so this " +
	"one was not carried out: each attempt must send the same command, or give each command its own " +
	"producer.WithIdempotencyKey"

// errorForSubscriber returns the error that a handler gets for a command whose outcome has a kind, or 0 if it has none.
// A rejection ends the call.
func errorForSubscriber(caused *causation.Call, kind event.Kind, err error) error {
	if refusal := caused.Refusal(); refusal != nil { // A concurrent command has ended the call.
		return refusal
	}

	rejection, isRejection := wire.RefusalOf(err)
	switch {
	case errors.Is(err, wire.ErrReleaseMismatch) && kind != 0:
		return caused.Refuse(err)
	case !isRejection && errors.Is(err, event.ErrInvalid):
		return causation.Final(err)
	case !isRejection, caused.IsJob(): // One stream must not keep a job from all others.
		return err
	}

	refusal := errors.New(err.Error()) // hides the rejection
	if rejection.Code == wire.CodeCommandIDReused {
		// A retry could send the earlier command again, or come too late to be compared, and would then count as done.
		return caused.Refuse(consumers.DeadLetter(fmt.Errorf("%w; %s", refusal, differentCommandAdvice)))
	}

	if !showsThatIDIsUnused(kind, rejection.Code) {
		refusal = fmt.Errorf("%w (if this call is a retry, the command of an earlier call may have been accepted)",
			refusal)
	}

	switch {
	case slices.Contains(transientCodes, rejection.Code):
	case !caused.CanWait: // Without a time limit, the event might be retried forever.
		refusal = consumers.DeadLetter(refusal)
	case slices.Contains(lastingCodes, rejection.Code):
		refusal = causation.Final(refusal)
	}

	return caused.Refuse(refusal)
}

// showsThatIDIsUnused reports whether a command fails in this way only if it is no repetition.
func showsThatIDIsUnused(kind event.Kind, code string) bool {
	precedesDecision := code == wire.CodeStreamUndecodable || code == wire.CodeRejectedByOperator
	return kind != event.Invalid && kind != event.Denied && !precedesDecision
}

var (
	// transientCodes end when the next call reads another version, with the rotation of a key, or with the release that
	// corrects a bug.
	transientCodes = []string{
		wire.CodeVersionConflict, wire.CodePrincipalExpired, wire.CodePrincipalInvalid, wire.CodeUnknownCommand,
		wire.CodeStreamUndecodable,
	}
	// lastingCodes do not depend on a state that can change.
	lastingCodes = []string{
		wire.CodeStreamDeleted, wire.CodeInvalid, wire.CodeInvalidDataSubject, wire.CodeMalformed,
		wire.CodeEventTooLarge, wire.CodeTransactionTooLarge, wire.CodeOutsideBoundary,
		wire.CodeOutsideKey, wire.CodeStepOnly, wire.CodeTenantRequired, wire.CodeRejectedByOperator,
	}
)
