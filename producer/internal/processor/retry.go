package processor

import (
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/producer/internal/processor/internal/store"
)

// A client whose retry is rejected concludes that its command has had no effect, and may send it again with a new ID.
// So the retry of an accepted command is answered even if the stream's state is not available.

// isRetry reports whether the current command counts as the same as an accepted command, which may be nil.
// Without a digest, the ID has to suffice.
func (h *commandHandler) isRetry(accepted *store.Accepted) bool {
	return accepted != nil && (!accepted.HasDigest || accepted.Digest == h.scratch.digest)
}

// setRepetition marks an outcome as the repetition of an accepted command, and records whether the two were compared.
func setRepetition(outcome *wire.Outcome, previous *store.Accepted) {
	outcome.Kind = event.Accepted
	outcome.Replayed = previous.Offset != outcome.CommandOffset
	if previous.HasEvents() && previous.Offset >= 0 { // a permanent entry has no offset
		outcome.OriginalPosition = event.Position{
			Aggregate: outcome.Address().Log(), Partition: outcome.Partition, Offset: previous.Offset,
		}
	}
	if !previous.HasDigest {
		outcome.Uncompared = true
		outcome.Message = wire.UncomparedMessage
	}
}

// mayAnswerWithoutState reports whether the sender of a retry may get its outcome without a check of the permission,
// and without the state. Consumers may not, because their handlers rely on the state.
func (h *commandHandler) mayAnswerWithoutState(cmd *wire.Command) bool {
	isFromClient := sourceTimeOf(cmd).IsZero()
	isIdentified := cmd.Principal != "" || h.auth.authorize == nil
	return isFromClient && isIdentified && h.scratch.sender.verifyErr == nil
}

// answerUnreadable sets the outcome of a command whose stream cannot be loaded. previous is the result of findOriginal.
func (h *commandHandler) answerUnreadable(
	cmd *wire.Command, previous *store.Accepted, loadErr error, outcome *wire.Outcome,
) {
	if h.isRetry(previous) && h.mayAnswerWithoutState(cmd) {
		setOwnRepetition(outcome, previous)
		return
	}

	h.scratch.failure = failure{err: loadErr}
	rejection := rejectUnreadable("the stream", loadErr)
	outcome.Kind = event.Rejected
	if rejection.Code == wire.CodeStreamTooNew {
		outcome.Kind = event.Invalid // like the other release mismatches
	}

	outcome.Code = rejection.Code
	outcome.Message = rejection.Message
}

// answerListed sets the outcome of a command that Config.Reject lists. An error means that the store has failed.
func (h *commandHandler) answerListed(
	part *partition, cmd *wire.Command, contentType string, data []byte, outcome *wire.Outcome,
) error {
	stream := cmd.Address().Key()
	accepted, err := part.findOriginal(cmd, stream, commandKeyOf(stream, cmd.Principal, cmd.ID))
	if err != nil {
		return err
	}

	if accepted != nil && h.mayAnswerWithoutState(cmd) {
		decodeErr := h.scratch.decodeForDigest(part.typ.Member(cmd.Aggregate), cmd, contentType, data)
		if decodeErr == nil && h.isRetry(accepted) {
			setOwnRepetition(outcome, accepted)
			return nil
		}
	}

	outcome.Kind = event.Rejected
	outcome.Code = wire.CodeRejectedByOperator
	outcome.Message = "an operator has rejected the command"
	return nil
}

// decodeForDigest sets the digest of the current command. It does not validate the body, because the operator may have
// listed the command for a rule that hangs. A panic of the codec becomes an error.
func (s *scratch) decodeForDigest(typ *aggregates.Type, cmd *wire.Command, contentType string, data []byte) error {
	return usercode.Catch(func() error {
		body, err := typ.Codec.DecodeCommand(cmd.Type, contentType, data)
		if err != nil {
			return err
		}

		commandType, _ := typ.CommandOf(cmd.Type)
		s.setDigest(cmd, &commandType, body, data)
		return nil
	})
}
