package processor

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"go.opentelemetry.io/otel/attribute"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/clock"
	"github.com/cqrsflow/cqrsflow/internal/base/maxsize"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/producer/internal/processor/internal/store"
)

// commandHandler decides the commands of a worker one by one. It lives as long as its worker.
type commandHandler struct {
	// enc encodes the records of events and outcomes.
	enc *encoder
	// names reuses the strings that recur in records, to avoid allocations.
	names record.Names
	// emit adds a record to the current Kafka transaction.
	emit emit
	// reportPanic reports a decider that panicked. variant is the variant that decided, or empty for the default.
	reportPanic func(p *partition, c *wire.Command, variant string, recovered error)
	// reportFailure reports a decision that failed because of a bug in the aggregate, not because of the caller.
	// variant is as for reportPanic.
	reportFailure func(p *partition, c *wire.Command, variant string, err error)
	// explainsFailures is Config.ExplainsFailures.
	explainsFailures bool
	// auth verifies principals and their permissions.
	auth authChecker
	// cipher encrypts the personal fields of events. It is nil in a program without personal data.
	cipher personal.Cipher
	// lostErasures is Config.LostErasures. findErasures and hasLiveKeys call Config.FindErasures and
	// Config.HasLiveKeys for the current transaction.
	lostErasures personal.Erasures
	findErasures func([]personal.Key) (personal.Erasures, error)
	hasLiveKeys  func(*personal.Key) (bool, error)
	// reject lists the commands that an operator has rejected.
	reject rejectList
	// isSigned reports whether a signature covers the command's variant. If nil, no variant counts as signed.
	isSigned func(c *wire.Command) bool
	// experiments is Config.Experiments.
	experiments Experiments
	// reportVariant reports the result for each command with an assignment: one of the variant constants.
	reportVariant func(p *partition, result string)
	// clock is Config.Clock. warnedOfSkew is when log last received a warning about the clock.
	clock        clock.Clock
	log          *slog.Logger
	warnedOfSkew time.Time
	// unreadableLines limits the log lines about streams that cannot be read.
	unreadableLines logLimiter
	// trials runs variants other than the default, with a timeout.
	trials  trials
	scratch scratch
	traces  traces
}

// scratch contains buffers for deciding one command, which are reused for the next.
type scratch struct {
	command  wire.Command
	outcome  wire.Outcome
	digest   store.Digest
	refs     []event.Ref
	attempt  attempt
	decision decision
	// validBody is the body of the command if the predecoder has already validated it, and otherwise nil.
	validBody *validBody
	// digestInput holds the bytes that the digest is computed from.
	digestInput []byte
	// sender is the result of verifying the command's signature.
	sender sender
	// denial is why the command was denied, if it was.
	denial Denial
	// failure is why the application's code has failed for the command, if it has.
	failure failure
	// singleTypeLists caches the type lists of commands that append one event, by event type.
	singleTypeLists map[string][]string
}

// types returns the events' types. The list is shared and must not be modified.
func (s *scratch) types(events []event.Envelope) []string {
	if len(events) == 1 {
		t := events[0].Type
		if s.singleTypeLists == nil {
			s.singleTypeLists = map[string][]string{}
		}

		if _, ok := s.singleTypeLists[t]; !ok {
			s.singleTypeLists[t] = []string{t}
		}

		return s.singleTypeLists[t]
	}

	var out []string
	for i := range events {
		out = append(out, events[i].Type)
	}

	return out
}

// handle decides one record of the partition's commands topic. It emits the events and the outcome, and adds
// them to the partition's overlay, which holds the changes that are not committed yet. The returned outcome refers to
// memory that is reused for the next command. An error means that the store has failed, not the command.
func (h *commandHandler) handle(part *partition, rec *kgo.Record, now time.Time) (wire.Outcome, error) {
	cmd := &h.scratch.command
	outcome := &h.scratch.outcome
	var contentType string
	var parseErr error
	*cmd, contentType, parseErr = record.ParseCommand(rec, part.typ.Name, part.typ.Members != nil, &h.names)
	span := h.traces.begin(cmd, part, rec)
	*outcome = wire.Outcome{
		Tenant:        cmd.Tenant,
		Boundary:      cmd.Boundary,
		Aggregate:     cmd.Aggregate,
		Stream:        cmd.Stream,
		CommandID:     cmd.ID,
		Partition:     rec.Partition,
		CommandOffset: rec.Offset,
		CorrelationID: cmd.CorrelationID,
		TraceParent:   cmd.TraceParent,
	}
	if err := h.verifySender(part, rec, cmd, contentType, time.Now()); err != nil {
		return *outcome, err
	}

	outcome.Principal = cmd.Principal
	outcome.Origin = cmd.Origin
	h.warnOfSkew(rec, now)
	h.scratch.failure = failure{}
	outcome.RecordedTime = part.recordedTime(now, rec.Timestamp, cmd.After)
	outcome.Received = delayedSince(h.clock, rec, outcome.RecordedTime)
	if err := h.process(part, rec, cmd, contentType, parseErr, now, outcome); err != nil {
		return *outcome, err
	}

	h.explainFailure(part, outcome)
	h.adviseOnInvalid(part, rec, contentType, parseErr == nil, outcome)
	h.describeSender(cmd, outcome)
	h.rememberSignature(part, cmd, outcome)
	if part.overlay.lastAppend >= 0 {
		outcome.Position = event.Position{
			Aggregate: part.typ.Name,
			Partition: part.number,
			Offset:    part.overlay.lastAppend,
		}
	}

	trimOutcome(outcome, part.limits.eventBytes)
	outcome.Message = truncateText(outcome.Message)
	if len(outcome.Events) == 0 {
		outcome.Command = truncateText(cmd.Type)
	}

	for i := range outcome.Fields {
		field := &outcome.Fields[i]
		field.Field = truncateText(field.Field)
		field.Message = truncateText(field.Message)
	}

	if h.traces.tracer != nil {
		span.Set(attribute.String("cqrsflow.outcome", outcome.Kind.String()),
			attribute.String("cqrsflow.code", outcome.Code))
	}

	if err := h.deadLetter(part, rec, cmd, outcome); err != nil {
		return *outcome, err
	}

	outcomeRecord := h.enc.Outcome(outcome, part.topics.Outcomes)
	h.emit(outcomeRecord)
	part.overlay.outcomes = append(part.overlay.outcomes, outcomeRecord)
	part.overlay.nextCommand = rec.Offset + 1
	return *outcome, nil
}

// process takes a command through the seven steps below, and sets its outcome. parseErr is the error from parsing the
// record, if any. A returned error means that the store has failed.
func (h *commandHandler) process(
	part *partition,
	rec *kgo.Record,
	cmd *wire.Command,
	contentType string,
	parseErr error,
	now time.Time,
	outcome *wire.Outcome,
) error {
	invalid := func(code, message string, fields []event.FieldError) error {
		outcome.Kind = event.Invalid
		outcome.Code = code
		outcome.Message = strings.ToValidUTF8(message, "\uFFFD")
		outcome.Fields = fields
		if part.typ.Personal {
			redactOutcome(outcome)
		}

		return nil
	}

	// 1. Decode and validate.
	if parseErr != nil {
		return invalid(wire.CodeMalformed, parseErr.Error(), nil)
	}

	if limit := maxsize.Command(part.limits.eventBytes); len(rec.Value) > limit {
		return invalid(wire.CodeMalformed,
			fmt.Sprintf("the value has %d bytes; a command may have at most %d", len(rec.Value), limit), nil)
	}

	typ, code, reason := part.target(cmd)
	if typ == nil {
		return invalid(code, reason, nil)
	}

	if h.reject.matches(part, cmd, rec.Offset) { // before any function of the aggregate is called
		return h.answerListed(part, cmd, contentType, rec.Value, outcome)
	}

	body, violation, err := h.decodeBody(part, typ, cmd, contentType, rec.Value)
	commandType, _ := typ.CommandOf(cmd.Type)
	switch {
	case errors.Is(err, event.ErrUnknownType):
		return invalid(wire.CodeUnknownCommand, fmt.Sprintf("%s has no command %q", typ.Name, cmd.Type), nil)
	case err != nil:
		return invalid(wire.CodeMalformed, err.Error(), nil)
	case commandType.Step:
		return invalid(wire.CodeStepOnly, cmd.Type+" is only a step of transactions, and cannot be sent alone", nil)
	case h.lacksPreparation(cmd, &commandType):
		return invalid(wire.CodeNotPrepared, cmd.Type+" was not prepared by this release of the application; "+
			"send it over HTTP or with cqrsflow.Client, and repeat it if an update is in progress", nil)
	}

	streamKey := cmd.Address().Key()
	key := commandKeyOf(streamKey, cmd.Principal, cmd.ID)
	h.scratch.setDigest(cmd, &commandType, body, rec.Value)
	previous, err := part.findOriginal(cmd, streamKey, key)
	if err != nil {
		return err
	}

	// A record without an ID repeats no other record. But its default ID can be taken, because a restore renumbers the
	// offsets.
	if previous != nil && previous.Offset != rec.Offset && !record.HasCommandID(rec) {
		previous = nil
	}

	// An operator repeats an input because its effect is missing. A copy of the record is no such request.
	if cmd.ReadAgain && previous != nil && !previous.HasEvents() && !h.scratch.sender.wasRepetition {
		previous = nil
	}

	// Another release may have accepted this command, or a rule may depend on the time. If a retry were refused, its
	// sender would send a corrected command, which would take effect again.
	if violation != nil && !h.isRetry(previous) {
		return invalid(violation.Code, violation.Message, violation.Fields)
	}

	// 2. Load and replay.
	target, err := part.load(streamKey)
	if err != nil && isUnreadable(err) {
		h.logUnreadable(cmd.Address(), err)
		h.answerUnreadable(cmd, previous, err, outcome)
		return nil
	}

	if err != nil {
		return err
	}

	outcome.Version = target.Version
	// Temporal queries require that recorded times never decrease within a stream, even after a clock was wrong.
	outcome.RecordedTime = latest(outcome.RecordedTime, target.RecordedTime)
	outcome.Digest = h.scratch.digest[:]

	if previous == nil && h.scratch.sender.wasRepetition {
		h.scratch.sender = sender{verifyErr: errCopiedRecord}
	}

	// 3. Check permission. This comes before step 4, because a caller who has lost the permission must not get the
	// state. A deleted stream is the exception: it has no state to reveal, and no owner who could be permitted.
	repeatsOnDeleted := previous != nil && h.scratch.sender.verifyErr == nil && aggregates.IsDeleted(target.State)
	if !repeatsOnDeleted && !h.isPermitted(part, rec, cmd, &commandType, body, target) {
		if h.isOwnRepetition(cmd, previous) {
			setOwnRepetition(outcome, previous)
			return nil
		}

		h.setDenial(cmd, outcome)
		return nil
	}

	// 4. Answer a repeated command.
	if previous != nil {
		if !h.isRetry(previous) {
			return invalid(wire.CodeCommandIDReused,
				fmt.Sprintf("the command ID %s was used for another command of %s", cmd.ID, cmd.Stream), nil)
		}

		setRepetition(outcome, previous)
		outcome.Events = previous.Refs()
		h.attachState(part, cmd, target, outcome)
		if repeatsOnDeleted { // without a check of the permission, the other streams of a transaction stay hidden
			return nil
		}

		return h.attachStreams(part, cmd, otherStreams(outcome), outcome)
	}

	// 5. Check the preconditions: the expected version, and the time of a deadline.
	dueBy := outcome.RecordedTime
	if cmd.Deadline != "" {
		dueBy = deadlineTime(h.clock, rec, outcome.RecordedTime)
	}

	if conflict := aggregates.CheckPreconditions(cmd, target.Snapshot, dueBy); conflict != nil {
		outcome.Kind = event.Conflict
		outcome.Code = conflict.Code
		outcome.Message = conflict.Message
		h.attachState(part, cmd, target, outcome)
		return nil
	}

	// 6. Decide.
	aggregates.CompleteCommand(cmd, target.Snapshot, outcome.RecordedTime)
	current := &h.scratch.attempt
	result := &h.scratch.decision
	*current = attempt{cmd: cmd, body: body, target: target, transaction: commandType.Transaction}

	var claims []claim
	err = h.decideWithVariant(part, current)
	if err == nil && cmd.Deadline != "" && len(result.events) > 0 {
		err = aggregates.CheckDeadlineChanges(cmd, target.State, result.stateOf(target))
	}
	if err == nil && cmd.Boundary != "" {
		claims, err = part.checkUnique(result.changes)
	}

	if held, isHeld := errors.AsType[*heldError](err); isHeld {
		h.setHeld(rec, cmd, held, outcome)
		return nil
	}

	outcome.Variant = current.recordedVariant
	outcome.DefaultVariants = part.defaultVariants
	rejection, rejected := errors.AsType[*event.Rejection](err)
	switch {
	case rejected && aggregates.KindOf(rejection, current.transaction) == event.Invalid:
		return invalid(rejection.Code, rejection.Message, fieldsOf(rejection))
	case rejected:
		outcome.Kind = event.Rejected
		outcome.Code = rejection.Code
		outcome.Message = strings.ToValidUTF8(rejection.Message, "\uFFFD")
		outcome.Fields = fieldsOf(rejection)
	case err != nil:
		return err
	default:
		// 7. Append.
		target = h.append(part, rec, key, claims, now, outcome)
	}

	h.attachState(part, cmd, target, outcome)
	return h.attachStreams(part, cmd, result.others, outcome)
}
