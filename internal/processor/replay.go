package processor

import (
	"cmp"
	"errors"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/cause"
	"github.com/cqrsflow/cqrsflow/internal/processor/internal/store"
	"github.com/cqrsflow/cqrsflow/internal/wire"
)

// A command that the deduplication window does not contain may still have been decided before: the window forgets old
// commands, and a rejected command may have been settled in another way. So the commands of a replay (wire.Replay) are
// held, unless an operator has released them. See docs/adr/0073.

// maxMissingAge limits the age up to which a command counts as never sent. Failed commands are recorded only in the
// outcomes topic, whose records expire after this time.
const maxMissingAge = 7 * 24 * time.Hour

// previousOf returns the accepted command with the same key, or nil. If that command has been corrected, previousOf
// returns the correction, unless cmd repeats the original. An error means that the store has failed.
func (s *step) previousOf(part *partition, cmd *wire.Command, key store.CommandKey) (*store.Accepted, error) {
	original, err := part.lookup(key)
	if err != nil || isFromClient(cmd) || s.repeats(original) { // only the commands of consumers are corrected
		return original, err
	}

	correction, err := part.lookup(correctionKey(key))
	return cmp.Or(correction, original), err
}

// repeats reports whether the current command is known to be the same as an accepted command, which may be nil.
func (s *step) repeats(accepted *store.Accepted) bool {
	return accepted != nil && accepted.HasDigest && accepted.Digest == s.scratch.digest
}

// holdOf returns the reason to hold a command of a replay, or 0 if it repeats an accepted command. previous is the
// result of previousOf. An error means that the store has failed.
func (s *step) holdOf(
	part *partition, cmd *wire.Command, key store.CommandKey, previous *store.Accepted, now time.Time,
) (wire.Hold, error) {
	switch {
	case previous == nil:
	case s.repeats(previous):
		return 0, nil
	case isCorrection(previous):
		return wire.HoldCorrected, nil
	case previous.HasDigest:
		return wire.HoldDifferent, nil
	default:
		return wire.HoldRestored, nil
	}

	attempt, err := part.lookup(attemptKey(key))
	if err != nil {
		return 0, err
	}

	if attempt != nil && attempt.Hold != wire.HoldMissing {
		return attempt.Hold, nil
	}

	knownSince, err := part.knownSince(now)
	if err != nil {
		return 0, err
	}

	if !sourceTimeOf(cmd).After(knownSince) {
		return wire.HoldUnknown, nil
	}

	return holdOfUnsent(part, cmd)
}

// holdOfUnsent returns the reason to hold a command whose ID has never been sent. The IDs of a reactor's commands
// to one stream are consecutive. If the preceding command differs or has failed, a new release may have put it in front
// of an old command, which would then take effect again under a new ID.
func holdOfUnsent(part *partition, cmd *wire.Command) (wire.Hold, error) {
	precedingID, hasPreceding := cause.PrecedingID(cmd.ID)
	if cmd.Cause.Reactor == "" || !hasPreceding {
		return wire.HoldMissing, nil
	}

	attempt, err := part.lookup(attemptKey(commandKeyOf(cmd.Address().Key(), cmd.Principal, precedingID)))
	if attempt != nil {
		return wire.HoldDifferent, nil
	}

	return wire.HoldMissing, err
}

// knownSince returns a time from which the window contains all caused commands, whether they were accepted or not.
func (p *partition) knownSince(now time.Time) (time.Time, error) {
	complete, err := p.store.CompleteSince(p.cp.Epoch)
	if err != nil {
		p.damaged = true
		return time.Time{}, err
	}

	// A store that is rebuilt reads only the outcomes within the window's age.
	since := latest(complete, now.Add(-min(p.limits.window.Age, maxMissingAge)))
	return latest(since, p.recovery.OutcomesSince(p.topics.Outcomes)), nil
}

// sourceTimeOf returns the time of the event, record or occurrence that has caused a command. It is zero for the
// command of a client.
func sourceTimeOf(cmd *wire.Command) time.Time { return cmp.Or(cmd.SourceTime, cmd.After) }

// isFromClient reports whether no consumer has sent the command.
func isFromClient(cmd *wire.Command) bool { return cmd.Replay == 0 && sourceTimeOf(cmd).IsZero() }

// isCorrection reports whether a command was accepted in addition to a different one with the same ID.
func isCorrection(accepted *store.Accepted) bool { return accepted.Hold == wire.HoldCorrected }

// holdMessages explain the holds to operators.
var holdMessages = map[wire.Hold]string{
	wire.HoldDifferent: "a different command was sent to this stream before",
	wire.HoldFailed:    "the command was sent before, and was not accepted",
	wire.HoldRestored:  "a command with this ID was accepted before the restore, and cannot be compared",
	wire.HoldUnknown: "the command may have had its effect, because its cause is older than the deduplication " +
		"window or the last restore",
	wire.HoldMissing:   "the command was not sent before the replay",
	wire.HoldCorrected: "a command with this ID has been corrected once already",
}

// setHeld sets the outcome of a held command.
func setHeld(outcome *wire.Outcome, hold wire.Hold) {
	advice := "`dead-letters apply` sends it, and `dead-letters drop` discards it, also for later replays"
	if hold == wire.HoldCorrected {
		// Without digests, the command may be the original or the correction, so sending it by hand could repeat it.
		advice = "it cannot be applied, and may have had its effect; check the stream with `stream show`, and " +
			"discard the command with `dead-letters drop`"
	}

	outcome.Kind = event.Conflict
	outcome.Code = wire.CodeHeld
	outcome.Hold = hold
	outcome.Message = hold.String() + ": " + holdMessages[hold] + "; " + advice
}

// rememberAttempt records in the window why a later replay of a caused command must be held, although the command has
// not been accepted anew. An error means that the store has failed.
func (s *step) rememberAttempt(part *partition, cmd *wire.Command, outcome *wire.Outcome) (err error) {
	isTrusted := s.scratch.sender.signed || s.auth.keys == nil
	if !isTrusted || sourceTimeOf(cmd).IsZero() {
		return nil
	}

	switch {
	case outcome.Code == wire.CodeHeld:
	case outcome.Kind != event.Accepted:
		outcome.Hold, err = s.holdAfterFailure(part, cmd)
	case outcome.Replayed && cmd.Replay == 0:
		outcome.Hold, err = s.holdAfterRepetition(part, cmd)
	}

	if key, entry, ok := attemptEntryOf(outcome); ok {
		part.remember(key, entry)
	}

	return err
}

// holdAfterRepetition returns the hold to remember for a caused command that has been answered as a repetition. There
// must be a hold, because the accepted command may come from an older record with the same ID, and leave the window
// first. wire.HoldRestored also tells the sender that only the IDs of the two commands could be compared.
func (s *step) holdAfterRepetition(part *partition, cmd *wire.Command) (wire.Hold, error) {
	previous, err := s.previousOf(part, cmd, windowKeyOf(cmd))
	if err != nil {
		return 0, err
	}

	if s.repeats(previous) {
		return wire.HoldUnknown, nil
	}

	return wire.HoldRestored, nil
}

// holdAfterFailure returns the hold to remember for a caused command that has just failed.
func (s *step) holdAfterFailure(part *partition, cmd *wire.Command) (wire.Hold, error) {
	key := windowKeyOf(cmd)
	accepted, acceptedErr := part.lookup(key)
	correction, correctionErr := part.lookup(correctionKey(key))
	earlier, earlierErr := part.lookup(attemptKey(key))
	if err := errors.Join(acceptedErr, correctionErr, earlierErr); err != nil {
		return 0, err
	}

	isUnchecked := cmd.Replay != 0 && s.scratch.released == 0
	switch {
	case correction != nil:
		return wire.HoldCorrected, nil
	case earlier != nil && (earlier.Hold.MayHaveHadEffect() || (isUnchecked && accepted == nil)):
		return earlier.Hold, nil
	case accepted != nil, s.scratch.released.MayHaveHadEffect():
		// This entry can outlast that of the accepted command, and must not claim that there has been no effect.
		return wire.HoldUnknown, nil
	case isUnchecked:
		// The command has failed before its hold was checked. The entry says nothing about the command itself, but
		// holds the next command of the event (see holdOfUnsent).
		return wire.HoldMissing, nil
	default:
		return wire.HoldFailed, nil
	}
}

// attemptEntryOf returns the entry that rememberAttempt adds to the window for an outcome, if there is one.
func attemptEntryOf(outcome *wire.Outcome) (key store.CommandKey, entry store.Accepted, ok bool) {
	isUnsent := outcome.Code == wire.CodeHeld && outcome.Hold == wire.HoldMissing
	if outcome.Hold == 0 || isUnsent {
		return key, entry, false
	}

	key = attemptKey(commandKeyOf(outcome.Address().Key(), outcome.Principal, outcome.CommandID))
	return key, store.Accepted{Offset: outcome.CommandOffset, Recorded: windowTimeOf(outcome), Hold: outcome.Hold}, true
}
