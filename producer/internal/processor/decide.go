package processor

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// attempt is a command together with the variant that decides it.
type attempt struct {
	cmd  *wire.Command
	body any
	// target is the stream that the command is sent to.
	target *loadedStream
	// transaction reports whether the command spans several streams. This is unrelated to Kafka transactions.
	transaction bool
	variant     aggregates.Variant
	// recordedVariant is the assignment for the Variant field of the outcome and the events. trial is the name of the
	// deciding variant, or empty if the default variant decides. Any other variant runs as a trial: in a separate
	// goroutine, with a timeout.
	recordedVariant, trial string
	// onlyDefault is set after a trial has failed. The default variants then also decide all steps of a transaction.
	onlyDefault bool
}

// returnsStateOf reports whether the command's outcome includes the state of a stream that the command changes.
func (a *attempt) returnsStateOf(stream *loadedStream) bool {
	if stream.id == a.target.id {
		return a.cmd.ReturnState
	}

	return a.cmd.ReturnsOtherState(stream.typ.Appended)
}

// decision holds the events that a command would append. They are not yet among the partition's uncommitted changes
// (its overlay), so a rejection changes nothing. The memory of a decision is reused.
type decision struct {
	// changes are the streams that get events. changeIndexes[i] is the index in changes of the stream of events[i].
	changes       []change
	events        []event.Envelope
	changeIndexes []int
	// loggedBodies[i] is the body of events[i] as it is written to the log, with its personal fields encrypted. keys
	// are the keys of these fields.
	loggedBodies [][]byte
	keys         []personal.Key
	// others are the streams, besides the target, to which a transaction has sent a step. They are also set after a
	// rejection.
	others []event.StreamKey
	// bytes is the total size of the event bodies. refBytes is the size of the outcome's references to the events, in
	// bytes.
	bytes, refBytes int
}

// change is a stream before and after a decision.
type change struct {
	before, after *loadedStream
	// assignment is the stream's sticky assignment in a transaction. It replaces attempt.recordedVariant in the
	// stream's events.
	assignment string
}

// reset empties the decision, but keeps its memory for the next command.
func (d *decision) reset() {
	clear(d.changes)
	*d = decision{
		changes:       d.changes[:0],
		events:        d.events[:0],
		changeIndexes: d.changeIndexes[:0],
		loggedBodies:  d.loggedBodies[:0],
		others:        d.others[:0],
	}
}

// change adds a stream that gets events, and returns its index.
func (d *decision) change(stream *loadedStream) int {
	d.changes = append(d.changes, change{before: stream, after: new(*stream)})
	return len(d.changes) - 1
}

// refSize is the approximate size of an event's reference in an outcome, without its names. The outcome lists all
// events, and must not become too large for Kafka.
const refSize = 16

// bodySize is the buffer size that is reserved for an event's body. A larger body gets a separate allocation.
const bodySize = 256

// decide calls the application's handlers, and leaves the decision in h.scratch.decision. It returns a rejection if the
// handlers reject the command, panic or fail. Any other error, except for needsTrialError and heldError, means that the
// store has failed.
func (h *commandHandler) decide(part *partition, att *attempt) error {
	err := usercode.Catch(func() error { return h.decideUnprotected(part, att) })
	if h.reportIfPanic(part, att.cmd, att.trial, err) {
		h.noteFailure(att, err)
		return event.Reject(wire.CodeInternal, "the command could not be decided")
	}

	return err
}

// reportIfPanic reports err if it is a panic of the application's code, and returns whether it is.
func (h *commandHandler) reportIfPanic(part *partition, cmd *wire.Command, variant string, err error) bool {
	isPanic := usercode.IsPanic(err)
	if isPanic && h.reportPanic != nil {
		h.reportPanic(part, cmd, variant, err)
	}

	return isPanic
}

func (h *commandHandler) decideUnprotected(part *partition, att *attempt) (err error) {
	result := &h.scratch.decision
	result.reset()
	if att.transaction {
		err = h.decideTransaction(part, att)
	} else {
		err = h.decideSingleStream(part, att)
	}

	if err != nil {
		return err
	}

	// This comes first, because a hold cannot keep data that has already been erased.
	if err := h.checkHolds(att.cmd); err != nil {
		return err
	}

	if err := h.repeatErasures(part, att); err != nil {
		return err
	}

	for _, streamChange := range result.changes {
		if err := part.checkState(streamChange.after, att.returnsStateOf(streamChange.after)); err != nil {
			return h.reportBug(part, att, fmt.Errorf("the state after its events: %w", err),
				"the resulting state could not be encoded")
		}

		streamChange.after.RecordedTime = att.cmd.RecordedTime
		head := &streamChange.after.head
		head.Version = streamChange.after.Version
		head.RecordedTime = att.cmd.RecordedTime.UnixNano()
		head.RaiseEffectiveMax(att.cmd.Time)
	}

	return nil
}

// decideSingleStream decides a command of one stream.
func (h *commandHandler) decideSingleStream(part *partition, att *attempt) (err error) {
	var bodies []any
	state := att.target.State
	if att.trial == "" {
		bodies, err = att.variant.Decide(*att.cmd, att.body, state)
	} else {
		variant := att.variant
		// Copy the arguments: a trial that times out keeps running, while the attempt is reused.
		cmd := *att.cmd
		body := att.body
		bodies, err = h.trials.decide(att.cmd, variant.Name, func() ([]any, error) {
			return variant.Decide(cmd, body, state)
		})
	}

	switch {
	case err != nil:
		return h.toRejection(part, att, err)
	case len(bodies) == 0:
		return nil
	}

	if err := aggregates.CheckEventCount(len(bodies)); err != nil {
		return err
	}

	result := &h.scratch.decision
	changeIndex := result.change(att.target)
	for _, body := range bodies {
		if err := h.addEvent(part, att, changeIndex, att.cmd.Stream, body); err != nil {
			return err
		}
	}

	result.changes[changeIndex].after.State = att.target.typ.Evolve(att.target.State, bodies...)
	return nil
}

// addEvent encodes the next event of a stream, and adds it to the decision. changeIndex is the stream's index in
// decision.changes.
func (h *commandHandler) addEvent(
	part *partition, att *attempt, changeIndex int, id event.StreamID, body any,
) (err error) {
	cmd := att.cmd
	result := &h.scratch.decision
	target := result.changes[changeIndex].after
	envelope := cmd.Event(target.typ.Name, id, target.Version+1)
	envelope.Variant = cmp.Or(result.changes[changeIndex].assignment, att.recordedVariant)
	envelope.Data, err = h.enc.Body(bodySize, func(buf []byte) (data []byte, err error) {
		envelope.Type, envelope.ContentType, data, err = target.typ.Codec.EncodeEvent(buf, body)
		return data, err
	})
	logged := envelope.Data
	if err == nil && target.typ.Personal {
		if err := h.checkKeyLimit(envelope.Data, body); err != nil {
			return err
		}

		logged, err = h.encrypt(envelope, body)
	}

	if err != nil {
		return h.reportBug(part, att, fmt.Errorf("encode an event: %w", err),
			"an event could not be recorded; the server's log has the reason")
	}

	result.bytes += len(logged)
	result.refBytes += len(envelope.Type) + refSize
	if att.transaction {
		envelope.Transaction = event.Transaction{Type: cmd.Type, Aggregate: cmd.Aggregate, Stream: cmd.Stream}
		result.refBytes += len(envelope.Aggregate) + len(id)
	}

	limit := part.limits.eventBytes
	switch {
	case len(logged) > limit:
		return event.Reject(wire.CodeEventTooLarge, "the event %s would have %d bytes; at most %d are allowed",
			envelope.Type, len(logged), limit)
	case result.refBytes > limit:
		return event.Reject(wire.CodeEventTooLarge,
			"the command would append too many events for its outcome to list them")
	case result.bytes > limit && att.transaction:
		return event.Reject(wire.CodeTransactionTooLarge,
			"the events of the transaction would have more than %d bytes together", limit)
	}

	target.Version = envelope.Version
	target.bytes += len(envelope.Data)
	target.head.Assignment = cmp.Or(wire.StreamAssignment(&envelope), target.head.Assignment)
	result.events = append(result.events, envelope)
	result.loggedBodies = append(result.loggedBodies, logged)
	result.changeIndexes = append(result.changeIndexes, changeIndex)
	return nil
}

// toRejection converts an error of the application's functions to a rejection. An error that is not already a rejection
// is a bug in the application.
func (h *commandHandler) toRejection(part *partition, att *attempt, err error) error {
	const failed = "the command could not be decided"
	rejection, rejected := errors.AsType[*event.Rejection](err)
	switch {
	case errors.Is(err, errStuck): // trials.decide has already reported the timeout
		return event.Reject(wire.CodeInternal, failed)
	case !rejected:
		return h.reportBug(part, att, fmt.Errorf("the error of Decide is not a rejection: %w", err), failed)
	case rejection.Code == wire.CodeOutsideBoundary && h.reportFailure != nil:
		h.reportFailure(part, att.cmd, att.trial, err)
	}

	return err
}

// reportBug reports a bug in the application, and returns the rejection for the caller. The rejection contains only the
// given message, because err may reveal internal details.
func (h *commandHandler) reportBug(part *partition, att *attempt, err error, message string) error {
	if h.reportFailure != nil {
		h.reportFailure(part, att.cmd, att.trial, err)
	}

	h.noteFailure(att, err)
	return &event.Rejection{Code: wire.CodeInternal, Message: message}
}

// stateOf returns the state of a stream after the decision.
func (d *decision) stateOf(stream *loadedStream) any {
	for _, streamChange := range d.changes {
		if streamChange.after.id == stream.id {
			return streamChange.after.State
		}
	}

	return stream.State
}
