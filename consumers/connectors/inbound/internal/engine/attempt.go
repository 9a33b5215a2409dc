package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/consumers/connectors/inbound/internal/merge"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/inbound/internal/store"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/outage"
)

// verdict says what has become of a record. The values are labels of the metric cqrsflow_inbound_records_total.
type verdict string

const (
	accepted  verdict = "accepted"
	duplicate verdict = "duplicate"
	skipped   verdict = "skipped"
	// waiting means that the record came too early or was postponed, or that an earlier record of its key waits.
	waiting verdict = "waiting"
	dead    verdict = "dead_letter"
	// undecided means that a server was unavailable, or that the session has ended. It says nothing about the record.
	undecided verdict = "undecided"
)

// isDone reports whether the record is no longer needed.
func (v verdict) isDone() bool { return v == accepted || v == duplicate || v == skipped }

// result is the result of an attempt at a record.
type result struct {
	verdict verdict
	// reason is nil if the record is done, or if it waits without having been attempted.
	reason error
	// command describes the record's command, if there is one.
	command jobs.Subject
	// needsReview is true if an operator has dropped another record with the same command ID.
	needsReview bool
}

const (
	// outcomeTimeout is how long an attempt waits for the outcome of its command.
	outcomeTimeout = 30 * time.Second
	// truncationRepeats is how often a handler is called again after an unexpected end of input. The pauses add up to
	// more than a second, after which a pool of pgx checks its idle connections.
	truncationRepeats = 5
)

// attempt calls the handler for a record, sends the command, and waits for its outcome. slots is a semaphore that
// limits the concurrent calls of the handler. turn may be nil.
func (e *Engine) attempt(ctx context.Context, record *store.Record, slots chan struct{}, turn *turn) result {
	if err := merge.Unreadable(record.Kafka); err != nil {
		return result{verdict: dead, reason: err}
	}

	command, err := e.commandFor(ctx, record, slots)
	if ctx.Err() != nil {
		return result{verdict: undecided, reason: ctx.Err()}
	}
	if err != nil {
		return resultOfError(err)
	}

	command.ID = commandID(e.cfg.Name, record, command.RecordID)
	command.ReadAgain = record.ReadAgain
	command.After = record.StoredAt // so that the command cannot undo an erasure since then
	subject := command.subject()
	ledger, err := e.cfg.Queue.Ledger(ctx)
	if err != nil {
		return result{verdict: undecided, reason: err, command: subject}
	}

	if drop := ledger.DropOfCommand(subject); drop != nil && !record.IsReviewed {
		reason := fmt.Errorf("%s for %s: a record with the ID %q was dropped (%s); retry this one only if it "+
			"must take effect after all", command.Type, command.Address(), command.RecordID, drop)
		return result{verdict: dead, reason: reason, command: subject, needsReview: true}
	}

	decided := e.decide(ctx, command, slots, turn)
	decided.command = subject
	return decided
}

// subject describes the command for its job. An invalid address is left out, because it can be any part of the record.
func (c *Command) subject() jobs.Subject {
	address := c.Address()
	if address.Check() != nil {
		return jobs.Subject{Type: c.Type, CommandID: c.ID}
	}

	return jobs.Subject{Log: address.Log(), Stream: address.Key(), Type: c.Type, CommandID: c.ID}
}

// decide sends a command, and classifies its outcome.
func (e *Engine) decide(ctx context.Context, command Command, slots chan struct{}, turn *turn) result {
	outcome, err := e.send(ctx, command, slots, turn)
	if errors.Is(err, event.ErrInvalid) { // for example, the command is too large
		return result{verdict: dead, reason: err}
	}
	if err != nil {
		return result{verdict: undecided, reason: err}
	}

	if outcome.IsReleaseMismatch() {
		reason := fmt.Errorf("%s for %s: %w", command.Type, command.Address(), outcome.MismatchError())
		return result{verdict: waiting, reason: reason}
	}

	// A record that is read again has usually been accepted itself.
	mayDiffer := outcome.Code == wire.CodeCommandIDReused || (outcome.Uncompared && !command.ReadAgain)
	if mayDiffer {
		return resultOfUsedID(command, outcome.Uncompared)
	}

	decided := result{verdict: verdictOfOutcome(&outcome, e.cfg.RetryOn)}
	if !decided.verdict.isDone() {
		decided.reason = fmt.Errorf("%s for %s: %s: %s",
			command.Type, command.Address(), outcome.Code, outcome.Explanation())
	}

	if outcome.Code == wire.CodeInternal { // Only the log has the cause.
		decided.reason = fmt.Errorf("%w (for the cause, search the log for the command ID %s)",
			decided.reason, command.ID)
	} else if decided.verdict == dead && outcome.Kind == event.Rejected && outcome.Code != wire.CodeStreamDeleted {
		decided.reason = fmt.Errorf("%w (if this means that the record came too early, add %q to RetryOn)",
			decided.reason, outcome.Code)
	}

	return decided
}

// commandFor calls the handler. After an unexpected end of input, only further calls can tell a broken connection from
// a truncated record: a new connection either works, or fails with an error that is clearly an outage.
func (e *Engine) commandFor(ctx context.Context, record *store.Record, slots chan struct{}) (Command, error) {
	for repeats := 0; ; repeats++ {
		slots <- struct{}{} // every call returns soon after ctx has ended
		command, err := e.callHandler(ctx, record)
		<-slots

		isUnmarked := usercode.ResultOf(err) == usercode.Failed
		isDoubtful := isUnmarked && outage.IsTruncation(err) && resultOfError(err).verdict == dead
		if !isDoubtful || repeats == truncationRepeats {
			return command, err
		}
		if err := backoff.Wait(ctx, minErrorPause, maxErrorPause, repeats); err != nil {
			return Command{}, err
		}
	}
}

// resultOfUsedID classifies a record whose ID belongs to an accepted command that differs, or that cannot be compared.
func resultOfUsedID(command Command, isUncompared bool) result {
	if command.RecordID == "" {
		// The ID is the record's position, so this very record has been accepted before a crash. Its command can differ
		// because the handler adds the current time or looks something up.
		return result{verdict: duplicate}
	}

	// The command may be a correction of the earlier one, which must not get lost.
	finding := "a different command was accepted"
	if isUncompared {
		finding = "a command that can no longer be compared was accepted"
	}

	reason := fmt.Errorf("%s for %s: %s: %s for the ID %q; check the stream with `stream show`, and drop the record: "+
		"a correction needs a new ID",
		command.Type, command.Address(), wire.CodeCommandIDReused, finding, command.RecordID)
	return result{verdict: dead, reason: reason}
}

// resultOfError classifies the error of a handler.
func resultOfError(err error) result {
	switch meaning := usercode.ResultOf(err); {
	case meaning == usercode.DeadLetter:
		return result{verdict: dead, reason: err}
	case meaning == usercode.Later:
		return result{verdict: waiting, reason: err}
	case meaning == usercode.Skipped:
		return result{verdict: skipped}
	case meaning == usercode.Unavailable, outage.Is(err):
		return result{verdict: undecided, reason: err}
	case errors.Is(err, context.DeadlineExceeded):
		// A server may not respond at all, or only be too slow for this record, which must not block its key for ever.
		return result{verdict: waiting, reason: err}
	default:
		return result{verdict: dead, reason: err}
	}
}

// verdictOfOutcome classifies the outcome of a record's command.
func verdictOfOutcome(outcome *wire.Outcome, retryOn []string) verdict {
	if outcome.Kind == event.Accepted && outcome.Replayed {
		return duplicate
	}
	if outcome.Kind == event.Accepted {
		return accepted
	}

	switch outcome.Code {
	case wire.CodePrincipalExpired, wire.CodePrincipalInvalid:
		// The clocks or the keys are wrong, which affects all records.
		return undecided
	case wire.CodePermissionDenied, wire.CodeStreamUndecodable:
		// The record is not at fault, and a corrected policy or upcaster lets it succeed.
		return waiting
	}

	if slices.Contains(retryOn, outcome.Code) {
		return waiting
	}

	return dead
}

// commandID returns a permanent ID from the record's own ID or, if that is empty, from its position. The derivation
// must never change (docs/format/inbound.md).
func commandID(inbound string, record *store.Record, recordID string) string {
	if recordID == "" {
		return wire.PermanentID("inbound", inbound, "at", record.Identity())
	}

	return wire.PermanentID("inbound", inbound, "id", recordID)
}

// callHandler calls the handler with a copy of the record.
func (e *Engine) callHandler(ctx context.Context, record *store.Record) (Command, error) {
	copied := kafkaclient.CloneRecord(record.Kafka)
	command, err := usercode.Call(ctx, e.cfg.Timeout, func(ctx context.Context) (Command, error) {
		return e.cfg.Handle(ctx, copied)
	})
	if usercode.IsPanic(err) { // The value of the panic can contain personal data from the record.
		e.cfg.Log.Error("the handler of an inbound topic panicked; the dead letter has the reason",
			"partition", record.Kafka.Partition, "offset", record.Kafka.Offset, usercode.Stack(err))
	}

	return command, err
}

// send publishes a command when it is its turn, and waits for the outcome.
func (e *Engine) send(ctx context.Context, command Command, slots chan struct{}, turn *turn) (wire.Outcome, error) {
	turn.await()
	slots <- struct{}{} // Enqueue can call the application, too (cqrsflow.Prepare).
	ctx, cancel := context.WithTimeout(ctx, outcomeTimeout)
	defer cancel()

	var outcome wire.Outcome
	done := make(chan error, 1)
	err := e.cfg.Commands.Enqueue(ctx, command.Command, command.Aggregate, codec.ContentTypeProtobuf, command.Body,
		func(received wire.Outcome, err error) {
			outcome = received
			done <- err
		})
	<-slots
	if err == nil {
		turn.end()
		err = <-done
	}
	if err != nil {
		return wire.Outcome{}, fmt.Errorf("send %s to %s: %w", command.Type, command.Address(), err)
	}

	return outcome, nil
}

// count reports a verdict that has been stored. It does not log the reason, which can quote the record: the log would
// keep personal data after the record has been dropped.
func (e *Engine) count(partition int32, offset int64, v verdict) {
	e.cfg.Metrics.records.WithLabelValues(e.cfg.Name, string(v)).Inc()
	if v == dead {
		e.cfg.Log.Warn("a record of an inbound topic is a dead letter; `jobs list` shows the reason",
			"partition", partition, "offset", offset)
	}
}
