package engine

import (
	"context"
	"errors"
	"fmt"
	"net"
	"runtime/debug"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/inbound/internal/store"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/producer"
	"github.com/cqrsflow/cqrsflow/query"
	"github.com/cqrsflow/cqrsflow/schemas"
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
	// tenant is the tenant of the record's command, if there is a command.
	tenant string
}

const (
	// outcomeTimeout is how long an attempt waits for the outcome of its command.
	outcomeTimeout = 30 * time.Second
	// gracePeriod is how long a handler may take to return after its timeout.
	gracePeriod = time.Second
)

// attempt calls the handler for a record, sends the command, and waits for its outcome. slots is a semaphore that
// limits the concurrent calls of the handler. turn may be nil.
func (e *Engine) attempt(ctx context.Context, record *store.Record, slots chan struct{}, turn *turn) result {
	slots <- struct{}{} // every call returns soon after ctx has ended
	command, err := e.callHandler(ctx, record)
	<-slots
	if ctx.Err() != nil {
		return result{verdict: undecided, reason: ctx.Err()}
	}
	if err != nil {
		return resultOfError(err)
	}

	command.ID = commandID(e.cfg.Name, record, command.RecordID)
	outcome, err := e.send(ctx, command, slots, turn)
	if errors.Is(err, event.ErrInvalid) { // for example, the command is too large
		return result{verdict: dead, reason: err, tenant: command.Tenant}
	}
	if err != nil {
		return result{verdict: undecided, reason: err, tenant: command.Tenant}
	}

	if outcome.Code == producer.CodeCommandIDReused {
		return resultOfReusedID(command)
	}

	decided := result{verdict: verdictOfOutcome(&outcome, e.cfg.RetryOn), tenant: command.Tenant}
	if !decided.verdict.isDone() {
		decided.reason = fmt.Errorf("%s for %s: %s: %s",
			command.Type, command.Address(), outcome.Code, outcome.Explanation())
	}
	if outcome.Code == producer.CodeInternal { // Only the log has the cause.
		decided.reason = fmt.Errorf("%w (for the cause, search the log for the command ID %s)",
			decided.reason, command.ID)
	} else if decided.verdict == dead && outcome.Kind == event.Rejected {
		decided.reason = fmt.Errorf("%w (if this means that the record came too early, add %q to RetryOn)",
			decided.reason, outcome.Code)
	}

	return decided
}

// resultOfReusedID classifies a record whose command differs from an accepted command with the same ID.
func resultOfReusedID(command Command) result {
	if command.RecordID == "" {
		// The ID is the record's position, so this very record has been accepted. Its command differs because the
		// handler adds the current time or looks something up.
		return result{verdict: duplicate, tenant: command.Tenant}
	}

	// The record may be a correction of the earlier one, which must not get lost.
	reason := fmt.Errorf("%s for %s: %s: a different command was accepted for the ID %q; drop this record if it "+
		"repeats the earlier one; if it is a correction, let the handler give it another ID, and retry it",
		command.Type, command.Address(), producer.CodeCommandIDReused, command.RecordID)
	return result{verdict: dead, reason: reason, tenant: command.Tenant}
}

// resultOfError classifies the error of a handler.
func resultOfError(err error) result {
	switch {
	case errors.Is(err, ErrLater):
		return result{verdict: waiting, reason: err}
	case errors.Is(err, ErrSkip):
		return result{verdict: skipped}
	case isOutage(err):
		return result{verdict: undecided, reason: err}
	default:
		return result{verdict: dead, reason: err}
	}
}

// isOutage reports whether an error is caused by a server, and not by the record. A timeout alone does not count,
// because a handler that hangs on one record would then block its key for ever.
func isOutage(err error) bool {
	_, isNetwork := errors.AsType[*net.OpError](err)
	return isNetwork || errors.Is(err, event.ErrUnavailable) || errors.Is(err, event.ErrOutcomeUnknown) ||
		errors.Is(err, query.ErrBehind)
}

// verdictOfOutcome classifies the outcome of a record's command.
func verdictOfOutcome(outcome *event.Outcome, retryOn []string) verdict {
	if outcome.Kind == event.Accepted && outcome.Replayed {
		return duplicate
	}
	if outcome.Kind == event.Accepted {
		return accepted
	}

	switch outcome.Code {
	case producer.CodePrincipalExpired, producer.CodePrincipalInvalid:
		// The clocks or the keys are wrong, which affects all records.
		return undecided
	case producer.CodePermissionDenied, producer.CodeUnknownCommand, producer.CodeNotPrepared:
		// During a rolling update, the processor may not have the inbound's policy or its command yet.
		return waiting
	case producer.CodeStreamUndecodable:
		// During a rolling update or after a rollback, the stream may have an event of a newer release.
		return waiting
	}

	if slices.Contains(retryOn, outcome.Code) {
		return waiting
	}

	return dead
}

// idNamespace is the namespace of the commands' IDs. It must never change.
var idNamespace = uuid.MustParse("8c1f6a52-4d0b-4e57-9a35-6f2b7d90c3e1")

// commandID returns a UUIDv5 (RFC 9562) of the record's own ID or, if that is empty, of its position. The derivation
// must never change (docs/format/inbound.md).
func commandID(inbound string, record *store.Record, recordID string) string {
	name := []byte(inbound + "/id/" + recordID)
	if recordID == "" {
		name = fmt.Appendf(nil, "%s/at/%x/%d/%d", inbound, record.TopicID, record.Kafka.Partition, record.Kafka.Offset)
	}

	return uuid.NewSHA1(idNamespace, name).String()
}

// callHandler calls the handler with a copy of the record, and turns a panic or a timeout into an error. A handler that
// ignores its context is left behind, because Go cannot stop a goroutine.
func (e *Engine) callHandler(ctx context.Context, record *store.Record) (Command, error) {
	if ctx.Err() != nil {
		return Command{}, ctx.Err()
	}

	ctx, cancel := context.WithTimeout(ctx, e.cfg.Timeout)
	defer cancel()

	type returned struct {
		command Command
		err     error
	}
	done := make(chan returned, 1)
	copied := kafkaclient.CloneRecord(record.Kafka)
	go func() {
		r := returned{err: errors.New("the handler has ended its goroutine")}
		defer func() {
			if reason := recover(); reason != nil {
				r.err = fmt.Errorf("the handler panicked: %v", reason)
				e.cfg.Log.Error("the handler of an inbound topic panicked",
					"panic", reason, "stack", string(debug.Stack()))
			}

			done <- r
		}()
		r.command, r.err = e.cfg.Handle(ctx, copied)
	}()

	var r returned
	select {
	case r = <-done:
	case <-ctx.Done():
		select {
		case r = <-done:
		case <-time.After(gracePeriod):
			r.err = errors.New("it has not returned; it must end when its context ends")
		}
	}

	if r.err != nil && ctx.Err() != nil {
		return Command{}, fmt.Errorf("the handler exceeded its timeout of %v: %w", e.cfg.Timeout, r.err)
	}

	return r.command, r.err
}

// send publishes a command when it is its turn, and waits for the outcome.
func (e *Engine) send(ctx context.Context, command Command, slots chan struct{}, turn *turn) (event.Outcome, error) {
	turn.await()
	slots <- struct{}{} // Enqueue can call the application, too (cqrsflow.Prepare).
	ctx, cancel := context.WithTimeout(ctx, outcomeTimeout)
	defer cancel()

	var outcome event.Outcome
	done := make(chan error, 1)
	err := e.cfg.Commands.Enqueue(ctx, command.Command, command.Aggregate, schemas.ContentTypeProtobuf, command.Body,
		func(received event.Outcome, err error) {
			outcome = received
			done <- err
		})
	<-slots
	if err == nil {
		turn.end()
		err = <-done
	}
	if err != nil {
		return event.Outcome{}, fmt.Errorf("send %s to %s: %w", command.Type, command.Address(), err)
	}

	return outcome, nil
}

// count reports a verdict that has been stored.
func (e *Engine) count(record *store.Record, v verdict) {
	e.cfg.Metrics.records.WithLabelValues(e.cfg.Name, string(v)).Inc()
	if v == dead {
		e.cfg.Log.Warn("a record of an inbound topic is a dead letter",
			"partition", record.Kafka.Partition, "offset", record.Kafka.Offset, "reason", record.Reason)
	}
}
