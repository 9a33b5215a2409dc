package processor

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"go.opentelemetry.io/otel/attribute"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/base/clock"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/processor/internal/store"
	"github.com/cqrsflow/cqrsflow/internal/schema/personal"
	"github.com/cqrsflow/cqrsflow/internal/wire"
	"github.com/cqrsflow/cqrsflow/internal/wire/codec"
)

// step is the decision step of a worker: it decides commands one by one. It is unrelated to the steps of a transaction.
// It lives as long as its worker.
type step struct {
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
	// reportVariant reports the result for each command that names a variant: one of the variant constants.
	reportVariant func(p *partition, result string)
	// clock is Config.Clock. warnedOfSkew is when log last received a warning about the clock.
	clock        clock.Clock
	log          *slog.Logger
	warnedOfSkew time.Time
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

// processCommand decides one record of the partition's commands topic. It emits the events and the outcome, and adds
// them to the partition's overlay, which holds the changes that are not committed yet. The returned outcome refers to
// memory that is reused for the next command. An error means that the store has failed, not the command.
func (s *step) processCommand(part *partition, rec *kgo.Record, now time.Time) (wire.Outcome, error) {
	cmd := &s.scratch.command
	outcome := &s.scratch.outcome
	var contentType string
	var parseErr error
	*cmd, contentType, parseErr = record.ParseCommand(rec, part.typ.Name, part.typ.Members != nil, &s.names)
	span := s.traces.begin(cmd, part, rec)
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
	if err := s.verifySender(part, rec, cmd, contentType, time.Now()); err != nil {
		return *outcome, err
	}

	outcome.Principal = cmd.Principal
	outcome.Origin = cmd.Origin
	s.warnOfSkew(rec, now)
	outcome.RecordedTime = part.recordedTime(now, rec.Timestamp, cmd.After)
	outcome.Received = delayedSince(s.clock, rec, outcome.RecordedTime)
	if err := s.decide(part, rec, cmd, contentType, parseErr, now, outcome); err != nil {
		return *outcome, err
	}

	s.describeSender(cmd, outcome)
	s.rememberSignature(part, cmd, outcome)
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

	if s.traces.tracer != nil {
		span.Set(attribute.String("cqrsflow.outcome", outcome.Kind.String()),
			attribute.String("cqrsflow.code", outcome.Code))
	}

	if err := s.deadLetter(part, rec, cmd, outcome); err != nil {
		return *outcome, err
	}

	outcomeRecord := s.enc.Outcome(outcome, part.topics.Outcomes)
	s.emit(outcomeRecord)
	part.overlay.outcomes = append(part.overlay.outcomes, outcomeRecord)
	part.overlay.nextCommand = rec.Offset + 1
	return *outcome, nil
}

// decide takes a command through the seven steps below, and sets its outcome. parseErr is the error from parsing the
// record, if any. A returned error means that the store has failed.
func (s *step) decide(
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

	typ, code, reason := part.target(cmd)
	if typ == nil {
		return invalid(code, reason, nil)
	}

	if s.reject.matches(part, cmd, rec.Offset) { // before any function of the aggregate is called
		return s.answerListed(part, cmd, contentType, rec.Value, outcome)
	}

	body, violation, err := s.decodeBody(part, typ, cmd, contentType, rec.Value)
	commandType, _ := typ.CommandOf(cmd.Type)
	switch {
	case errors.Is(err, event.ErrUnknownType):
		return invalid(wire.CodeUnknownCommand, fmt.Sprintf("%s has no command %q", typ.Name, cmd.Type), nil)
	case err != nil:
		return invalid(wire.CodeMalformed, err.Error(), nil)
	case commandType.Step:
		return invalid(wire.CodeStepOnly, cmd.Type+" is only a step of transactions, and cannot be sent alone", nil)
	case s.lacksPreparation(cmd, &commandType):
		return invalid(wire.CodeNotPrepared, cmd.Type+" was not prepared by this release of the application; "+
			"send it over HTTP or with cqrsflow.Client, and repeat it if an update is in progress", nil)
	}

	streamKey := cmd.Address().Key()
	key := commandKeyOf(streamKey, cmd.Principal, cmd.ID)
	s.scratch.setDigest(cmd, &commandType, body, rec.Value)
	previous, err := part.findAccepted(key, cmd.ID)
	if err != nil {
		return err
	}

	// An operator repeats an input because its effect is missing. A copy of the record is no such request.
	if cmd.ReadAgain && previous != nil && !previous.HasEvents() && !s.scratch.sender.wasRepetition {
		previous = nil
	}

	// Another release may have accepted this command, or a rule may depend on the time. If a retry were refused, its
	// sender would send a corrected command, which would take effect again.
	if violation != nil && !s.isRetry(previous) {
		return invalid(violation.Code, violation.Message, violation.Fields)
	}

	// 2. Load and replay.
	target, err := part.load(streamKey)
	if err != nil && isUnreadable(err) {
		s.answerUnreadable(cmd, previous, outcome)
		return nil
	}

	if err != nil {
		return err
	}

	outcome.Version = target.Version
	// Temporal queries require that recorded times never decrease within a stream, even after a clock was wrong.
	outcome.RecordedTime = latest(outcome.RecordedTime, target.RecordedTime)
	outcome.Digest = s.scratch.digest[:]

	if previous == nil && s.scratch.sender.wasRepetition {
		s.scratch.sender = sender{verifyErr: errCopiedRecord}
	}

	// 3. Check permission. This comes before step 4, because a caller who has lost the permission must not get the
	// state. A deleted stream is the exception: it has no state to reveal, and no owner who could be permitted.
	repeatsOnDeleted := previous != nil && s.scratch.sender.verifyErr == nil && aggregates.IsDeleted(target.State)
	if !repeatsOnDeleted && !s.isPermitted(part, rec, cmd, &commandType, body, target) {
		if s.isOwnRepetition(cmd, previous) {
			setOwnRepetition(outcome, previous)
			return nil
		}

		denial := &s.scratch.denial
		outcome.Kind = event.Denied
		outcome.Code = denial.Code
		outcome.Message = denial.message()
		return nil
	}

	// 4. Answer a repeated command.
	if previous != nil {
		if !s.isRetry(previous) {
			return invalid(wire.CodeCommandIDReused,
				fmt.Sprintf("the command ID %s was used for another command of %s", cmd.ID, cmd.Stream), nil)
		}

		outcome.Kind = event.Accepted
		outcome.Replayed = previous.Offset != rec.Offset
		outcome.Uncompared = !previous.HasDigest
		outcome.Events = previous.Refs()
		s.attachState(part, cmd, target, outcome)
		if repeatsOnDeleted { // without a check of the permission, the other streams of a transaction stay hidden
			return nil
		}

		return s.attachStreams(part, cmd, otherStreams(outcome), outcome)
	}

	// 5. Check the preconditions: the expected version, and the time of a deadline.
	if cmd.ExpectedVersion != nil && *cmd.ExpectedVersion != target.Version {
		outcome.Kind = event.Conflict
		outcome.Code = wire.CodeVersionConflict
		outcome.Message = fmt.Sprintf("expected version %d of %s, but it is %d",
			*cmd.ExpectedVersion, cmd.Stream, target.Version)
		s.attachState(part, cmd, target, outcome)
		return nil
	}

	if cmd.Deadline != "" &&
		!aggregates.Due(target.State, cmd.Deadline, deadlineTime(s.clock, rec, outcome.RecordedTime)) {
		outcome.Kind = event.Conflict
		outcome.Code = wire.CodeNotDue
		outcome.Message = fmt.Sprintf("the deadline %s of %s is not due", cmd.Deadline, cmd.Stream)
		return nil
	}

	// 6. Decide.
	cmd.RecordedTime = outcome.RecordedTime
	cmd.Version = target.Version
	if cmd.Time.IsZero() {
		cmd.Time = outcome.RecordedTime
	}

	cmd.Time = cmd.Time.Truncate(time.Microsecond)
	current := &s.scratch.attempt
	result := &s.scratch.decision
	*current = attempt{cmd: cmd, body: body, target: target, transaction: commandType.Transaction}

	var claims []claim
	err = s.decideWithVariant(part, current)
	if err == nil && cmd.Deadline != "" {
		err = checkDeadlineChanges(cmd, target, result)
	}
	if err == nil && cmd.Boundary != "" {
		claims, err = part.checkUnique(result.changes)
	}

	outcome.Variant = current.recordedVariant
	rejection, rejected := errors.AsType[*event.Rejection](err)
	switch {
	// The transaction derived an invalid step or stream ID from the command.
	case rejected && rejection.Code == wire.CodeInvalid && current.transaction:
		return invalid(rejection.Code, rejection.Message, fieldsOf(rejection))
	case rejected && (rejection.Code == wire.CodeInvalidDataSubject || rejection.Code == wire.CodeOutsideKey):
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
		target = s.append(part, rec, key, claims, now, outcome)
	}

	s.attachState(part, cmd, target, outcome)
	return s.attachStreams(part, cmd, result.others, outcome)
}

// checkDeadlineChanges rejects the decision of a scheduled command if it has events, but the stream would stay due
// for ever, so that the command would be sent again and again with new IDs. A later time in the past is permitted,
// because a periodic deadline must catch up after an outage.
func checkDeadlineChanges(cmd *wire.Command, target *loadedStream, result *decision) error {
	before := aggregates.DeadlineOf(target.State, cmd.Deadline)
	after := before
	for _, streamChange := range result.changes {
		if streamChange.after.id == target.id {
			after = aggregates.DeadlineOf(streamChange.after.State, cmd.Deadline)
		}
	}

	advances := after == nil || (after.AsTime().After(before.AsTime()) && !after.AsTime().Equal(cmd.RecordedTime))
	if len(result.events) == 0 || advances {
		return nil
	}

	return event.Reject(wire.CodeDeadlineUnchanged, "the events of %s must clear the deadline %s, or move it to a "+
		"later time other than now; otherwise they would be appended again and again", cmd.Type, cmd.Deadline)
}

// append emits the events of the decision, and adds the decision to the overlay. It returns the command's stream in its
// new state.
func (s *step) append(
	part *partition,
	rec *kgo.Record,
	key store.CommandKey,
	claims []claim,
	now time.Time,
	outcome *wire.Outcome,
) (target *loadedStream) {
	cmd := s.scratch.attempt.cmd
	result := &s.scratch.decision
	target = s.scratch.attempt.target
	outcome.Kind = event.Accepted
	outcome.RecordedTime = cmd.RecordedTime
	outcome.Events = s.scratch.refs[:0]
	for i := range result.events {
		envelope := &result.events[i]
		envelope.CommandOffset = rec.Offset
		envelope.Partition = part.number
		envelope.LastOfCommand = i == len(result.events)-1
		logged := *envelope
		logged.Data = result.loggedBodies[i]
		eventRecord := s.enc.Event(&logged, part.topics.Events)
		s.emit(eventRecord)
		part.overlay.events = append(part.overlay.events, appendedEvent{
			stream: result.changes[result.changeIndexes[i]].after.id,
			env:    *envelope,
			record: eventRecord,
		})
		outcome.Events = append(outcome.Events, envelope.Ref())
		if cmd.Awaited {
			outcome.Bodies = append(outcome.Bodies, wire.Body{ContentType: envelope.ContentType, Data: envelope.Data})
		}
	}

	s.scratch.refs = outcome.Events
	part.overlay.keys = append(part.overlay.keys, result.keys...)
	if part.typ.Personal {
		part.overlay.noteForgotten(result)
	}

	for _, streamChange := range result.changes {
		part.overlay.streams[streamChange.after.id] = streamChange.after
		if streamChange.after.id == target.id {
			target = streamChange.after
		}
	}

	for _, uniqueClaim := range claims {
		part.overlay.claims = append(part.overlay.claims, uniqueClaim)
		if !uniqueClaim.released {
			part.overlay.claimants[uniqueClaim.value] = uniqueClaim.stream
		}
	}

	if len(result.events) > 0 {
		part.overlay.lastAppend = rec.Offset
		// The time may come from a stream that was written with a wrong clock. It must not spread to the partition.
		if isPlausible(outcome.RecordedTime, now, rec.Timestamp) {
			part.overlay.recorded = outcome.RecordedTime
		}
	}

	accepted := store.Accepted{Offset: rec.Offset, Version: target.Version}
	completeEntry(&accepted, outcome)
	if s.scratch.attempt.transaction {
		accepted.Steps = slices.Clone(outcome.Events)
	} else {
		accepted.Types = s.scratch.types(result.events)
	}

	part.remember(key, accepted)
	if len(result.events) > 0 && wire.IsPermanentID(cmd.ID) {
		part.overlay.permanent = append(part.overlay.permanent, acceptedEntry{key, accepted})
	}

	return target
}

// fieldsOf returns a copy of a rejection's first field errors. It omits the others, to keep the outcome small.
func fieldsOf(r *event.Rejection) []event.FieldError {
	const maxFields = 20
	return slices.Clone(r.Fields[:min(len(r.Fields), maxFields)])
}

// trimOutcome drops optional parts of an outcome until it fits into maxBytes. It drops first the bodies of events, then
// the states of other streams, then the state of the command's stream.
func trimOutcome(outcome *wire.Outcome, maxBytes int) {
	size := 0
	for _, ref := range outcome.Events {
		size += len(ref.Type) + len(ref.Aggregate) + len(ref.Stream) + refSize
	}

	nameBytes, stateBytes := 0, 0
	for _, stream := range outcome.Streams {
		nameBytes += len(stream.Aggregate) + len(stream.Stream) + refSize
		stateBytes += len(stream.State)
	}

	if size+nameBytes > maxBytes {
		outcome.Streams = nil
		nameBytes = 0
		stateBytes = 0
	}

	size += nameBytes
	if size+len(outcome.State) > maxBytes {
		outcome.State = nil
	}

	size += len(outcome.State)
	if size+stateBytes > maxBytes {
		for i := range outcome.Streams {
			outcome.Streams[i].State = nil
		}

		stateBytes = 0
	}

	size += stateBytes
	for _, body := range outcome.Bodies {
		size += len(body.ContentType) + len(body.Data) + refSize
	}

	if size > maxBytes {
		outcome.Bodies = nil
	}
}

// decodeBody decodes and validates a body. If the codec panics, the body counts as malformed.
func (s *step) decodeBody(
	part *partition,
	typ *aggregates.Type,
	cmd *wire.Command,
	contentType string,
	data []byte,
) (body any, violation *event.Rejection, err error) {
	if s.scratch.validBody != nil {
		return s.scratch.validBody.message, nil, nil
	}

	body, violation, err = decodeAndValidate(typ, cmd.Type, contentType, data)
	if s.reportIfPanic(part, cmd, "", err) {
		return nil, nil, fmt.Errorf("%w: the body could not be read", event.ErrMalformed)
	}

	return body, violation, err
}

// schemaViolation returns why a body does not match its schema, or nil if it does.
func schemaViolation(typ *aggregates.Type, body any) *event.Rejection {
	// The handler would ignore an unknown field, such as the amount that a later release adds to a refund.
	if message, ok := body.(proto.Message); ok {
		if field := codec.UnknownField(message); field != "" {
			return &event.Rejection{
				Code: wire.CodeUnknownField,
				Message: "this release of the application does not know " + field +
					"; repeat the command if an update is in progress",
			}
		}
	}

	if fields := typ.Codec.ValidateCommand(body); len(fields) > 0 {
		return &event.Rejection{
			Code:    wire.CodeInvalid,
			Message: "the command breaks the rules of its schema",
			Fields:  fields,
		}
	}

	return nil
}

// attachState sets the outcome's version, and its state if the command requests the state.
func (s *step) attachState(part *partition, cmd *wire.Command, stream *loadedStream, outcome *wire.Outcome) {
	outcome.Version = stream.Version
	if cmd.ReturnState && stream.Version > 0 {
		outcome.State, _ = part.encoded(stream) // the outcome is valid without the state
	}
}

// truncateText limits the length of a text in an outcome. If the broker rejected the outcome as too large, the command
// would be decided again and again.
func truncateText(s string) string {
	const limit = 2 << 10
	if len(s) <= limit {
		return s
	}

	return strings.ToValidUTF8(s[:limit], "") + "…"
}
