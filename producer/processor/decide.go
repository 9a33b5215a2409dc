package processor

import (
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"go.opentelemetry.io/otel/attribute"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/producer"
	"github.com/cqrsflow/cqrsflow/producer/processor/internal/store"
)

// step decides commands one by one. It lives as long as its worker.
type step struct {
	enc   *encoder
	names record.Names
	emit  emit
	// panicked reports a decider that panicked. variant is the one that decided; empty for the default.
	panicked func(p *partition, c *event.Command, variant string, reason any, stack []byte)
	// failed reports a decision that failed because of a bug in the aggregate, not because of the caller. variant is as
	// for panicked.
	failed func(p *partition, c *event.Command, variant string, err error)
	// auth verifies principals and their permissions.
	auth authChecker
	// reject are the commands that an operator has rejected.
	reject rejectList
	// signed reports whether a signature covers the command's variant. If nil, none does.
	signed func(c *event.Command) bool
	// assigned reports the result for each command that names a variant: one of the variant constants.
	assigned func(p *partition, result string)
	trials   trials
	scratch  scratch
	traces   traces
}

// scratch has buffers for deciding one command, which are reused for the next.
type scratch struct {
	command  event.Command
	outcome  event.Outcome
	digest   store.Digest
	refs     []event.Ref
	attempt  attempt
	decision decision
	// digestInput is what the digest is made of.
	digestInput []byte
	// sender is what is known about who sent the command.
	sender sender
	// denial is why the command was denied, if it was.
	denial Denial
	// singleTypeLists has the type lists of commands that append one event, by type.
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
// them to the overlay. The returned outcome refers to memory that is reused for the next command. An error means that
// the store has failed, not the command.
func (s *step) processCommand(p *partition, r *kgo.Record, now time.Time) (event.Outcome, error) {
	c, o := &s.scratch.command, &s.scratch.outcome
	var content string
	var perr error
	*c, content, perr = record.ParseCommand(r, p.typ.Name, p.typ.Members != nil, &s.names)
	span := s.traces.begin(c, p, r)
	*o = event.Outcome{
		Tenant:        c.Tenant,
		Boundary:      c.Boundary,
		Aggregate:     c.Aggregate,
		Stream:        c.Stream,
		CommandID:     c.ID,
		Partition:     r.Partition,
		CommandOffset: r.Offset,
		CorrelationID: c.CorrelationID,
		TraceParent:   c.TraceParent,
	}
	if err := s.verifySender(p, r, c, content, now); err != nil {
		return *o, err
	}

	o.Principal = c.Principal
	o.Origin = c.Origin
	o.RecordedTime = p.recordedTime(now, r.Timestamp, c.After)
	if err := s.decide(p, r, c, content, perr, now, o); err != nil {
		return *o, err
	}

	s.rememberSignature(p, r, o)
	if p.overlay.lastAppend >= 0 {
		o.Position = event.Position{Aggregate: p.typ.Name, Partition: p.number, Offset: p.overlay.lastAppend}
	}

	trimOutcome(o, p.limits.eventBytes)
	o.Message = truncateText(o.Message)
	if len(o.Events) == 0 {
		o.Command = truncateText(c.Type)
	}

	for i := range o.Fields {
		o.Fields[i].Field, o.Fields[i].Message = truncateText(o.Fields[i].Field), truncateText(o.Fields[i].Message)
	}

	if s.traces.tracer != nil {
		span.Set(attribute.String("cqrsflow.outcome", o.Kind.String()), attribute.String("cqrsflow.code", o.Code))
	}

	s.deadLetter(p, c, o)
	rec := s.enc.Outcome(o, p.topics.Outcomes)
	s.emit(rec)
	p.overlay.outcomes = append(p.overlay.outcomes, rec)
	p.overlay.nextCommand = r.Offset + 1
	return *o, nil
}

func (s *step) decide(
	p *partition,
	r *kgo.Record,
	c *event.Command,
	content string,
	perr error,
	now time.Time,
	o *event.Outcome,
) error {
	invalid := func(code, message string, fields []event.FieldError) error {
		o.Kind = event.Invalid
		o.Code = code
		o.Message = strings.ToValidUTF8(message, "\uFFFD")
		o.Fields = fields
		return nil
	}
	// 1. Decode and validate.
	if perr != nil {
		return invalid(producer.CodeMalformed, perr.Error(), nil)
	}

	t, code, why := p.target(c)
	if t == nil {
		return invalid(code, why, nil)
	}

	if s.reject.matches(p, c, r.Offset) { // before any function of the aggregate is called
		o.Kind = event.Rejected
		o.Code = producer.CodeRejectedByOperator
		o.Message = "an operator has rejected the command"
		return nil
	}

	body, fields, err := s.decodeBody(p, t, c, content, r.Value)
	kind, _ := t.CommandOf(c.Type)
	switch {
	case errors.Is(err, event.ErrUnknownType):
		return invalid(producer.CodeUnknownCommand, fmt.Sprintf("%s has no command %q", t.Name, c.Type), nil)
	case err != nil:
		return invalid(producer.CodeMalformed, err.Error(), nil)
	case kind.Step:
		return invalid(producer.CodeStepOnly, c.Type+" is only a step of transactions, and cannot be sent alone", nil)
	case len(fields) > 0:
		return invalid(producer.CodeInvalid, "the command breaks the rules of its schema", fields)
	}

	// 2. Load and replay.
	stream := c.Address().Key()
	l, err := p.load(stream)
	if err != nil && isUnreadable(err) {
		o.Kind = event.Rejected
		o.Code = producer.CodeStreamUndecodable
		o.Message = "the stream contains an event that cannot be read"
		return nil
	}

	if err != nil {
		return err
	}

	o.Version = l.Version
	o.RecordedTime = latest(o.RecordedTime, l.RecordedTime) // temporal queries rely on it, whatever a clock has said
	s.scratch.digest = s.scratch.digestOf(c.Type, body, r.Value)
	o.Digest = s.scratch.digest[:]

	// 3. Check permission. This comes before the lookup, because a repeated command must not be answered to a caller
	// who has lost the permission.
	if !s.permitted(p, r, c, body, l) {
		d := &s.scratch.denial
		o.Kind = event.Denied
		o.Code = d.Code
		o.Message = d.message()
		return nil
	}

	// 4. Look for a repeated command.
	key := commandKeyOf(stream, c.Principal, c.ID)
	k, err := p.lookup(key)
	if err != nil {
		return err
	}

	if k != nil {
		if k.HasDigest && k.Digest != s.scratch.digest {
			return invalid(producer.CodeCommandIDReused,
				fmt.Sprintf("the command ID %s was used for another command of %s", c.ID, c.Stream), nil)
		}

		o.Kind = event.Accepted
		o.Replayed = k.Offset != r.Offset
		o.Events = k.Refs()
		s.attachState(p, c, l, o)
		return s.attachStreams(p, c, otherStreams(o), o)
	}

	// 5. Check the preconditions: the expected version, and the time of a deadline.
	if c.ExpectedVersion != nil && *c.ExpectedVersion != l.Version {
		o.Kind = event.Conflict
		o.Code = producer.CodeVersionConflict
		o.Message = fmt.Sprintf("expected version %d of %s, but it is %d", *c.ExpectedVersion, c.Stream, l.Version)
		s.attachState(p, c, l, o)
		return nil
	}

	if c.Deadline != "" {
		due, err := t.Due(l.State, c.Deadline, o.RecordedTime)
		if err != nil {
			if s.failed != nil {
				s.failed(p, c, "", err)
			}

			o.Kind = event.Rejected
			o.Code = producer.CodeInternal
			o.Message = "the deadline cannot be read"
			return nil
		}

		if !due {
			o.Kind = event.Conflict
			o.Code = producer.CodeNotDue
			o.Message = fmt.Sprintf("the deadline %s of %s is not due", c.Deadline, c.Stream)
			return nil
		}
	}

	// 6. Decide.
	c.RecordedTime = o.RecordedTime
	c.Version = l.Version
	if c.Time.IsZero() {
		c.Time = o.RecordedTime
	}

	c.Time = c.Time.Truncate(time.Microsecond)
	a, d := &s.scratch.attempt, &s.scratch.decision
	*a = attempt{c: c, body: body, subject: l, transaction: kind.Transaction}
	var claims []claim
	if err = s.decideWithVariant(p, a); err == nil && c.Boundary != "" {
		claims, err = p.checkUnique(d.changes)
	}

	o.Variant = a.used
	rejection, rejected := errors.AsType[*event.Rejection](err)
	switch {
	// a step or an ID that was made of the command
	case rejected && rejection.Code == producer.CodeInvalid && a.transaction:
		return invalid(rejection.Code, rejection.Message, fieldsOf(rejection))
	case rejected:
		o.Kind = event.Rejected
		o.Code = rejection.Code
		o.Message = strings.ToValidUTF8(rejection.Message, "\uFFFD")
		o.Fields = fieldsOf(rejection)
	case err != nil:
		return err
	default:
		// 7. Append.
		l = s.append(p, r, key, claims, now, o)
	}

	s.attachState(p, c, l, o)
	return s.attachStreams(p, c, d.others, o)
}

// append emits the events of the decision, and adds it to the overlay. It returns the command's own stream afterwards.
func (s *step) append(
	p *partition,
	r *kgo.Record,
	key store.CommandKey,
	claims []claim,
	now time.Time,
	o *event.Outcome,
) (subject *loadedStream) {
	c := s.scratch.attempt.c
	d := &s.scratch.decision
	subject = s.scratch.attempt.subject
	o.Kind = event.Accepted
	o.RecordedTime = c.RecordedTime
	o.Events = s.scratch.refs[:0]
	for i := range d.events {
		env := &d.events[i]
		env.CommandOffset = r.Offset
		env.Partition = p.number
		env.LastOfCommand = i == len(d.events)-1
		rec := s.enc.Event(env, p.topics.Events)
		s.emit(rec)
		p.overlay.events = append(p.overlay.events, appended{
			stream: d.changes[d.streams[i]].after.id,
			env:    *env,
			record: rec,
		})
		o.Events = append(o.Events, env.Ref())
		if c.Awaited {
			o.Bodies = append(o.Bodies, event.Body{ContentType: env.ContentType, Data: env.Data})
		}
	}

	s.scratch.refs = o.Events
	for _, ch := range d.changes {
		p.overlay.streams[ch.after.id] = ch.after
		if ch.after.id == subject.id {
			subject = ch.after
		}
	}

	for _, cl := range claims {
		p.overlay.claims = append(p.overlay.claims, cl)
		if !cl.released {
			p.overlay.claimants[cl.value] = cl.stream
		}
	}

	if len(d.events) > 0 {
		p.overlay.lastAppend = r.Offset
		if isPlausible(o.RecordedTime, now, r.Timestamp) { // a stream may have it from a wrong clock
			p.overlay.recorded = o.RecordedTime
		}
	}

	k := store.Accepted{
		Offset:    r.Offset,
		Recorded:  o.RecordedTime.UnixNano(),
		Version:   subject.Version,
		Digest:    s.scratch.digest,
		HasDigest: true,
	}
	if s.scratch.attempt.transaction {
		k.Steps = slices.Clone(o.Events)
	} else {
		k.Types = s.scratch.types(d.events)
	}

	p.remember(key, k)
	return subject
}

// fieldsOf returns as many of a rejection's fields as an outcome has room for.
func fieldsOf(r *event.Rejection) []event.FieldError {
	const most = 20
	return slices.Clone(r.Fields[:min(len(r.Fields), most)])
}

// trimOutcome drops what makes an outcome larger than limit: first the bodies of events, then the states of other
// streams, then its own state.
func trimOutcome(o *event.Outcome, limit int) {
	size := 0
	for _, r := range o.Events {
		size += len(r.Type) + len(r.Aggregate) + len(r.Stream) + refSize
	}

	names, states := 0, 0
	for _, s := range o.Streams {
		names = names + len(s.Aggregate) + len(s.Stream) + refSize
		states = states + len(s.State)
	}

	if size+names > limit {
		o.Streams = nil
		names = 0
		states = 0
	}

	size += names
	if size+len(o.State) > limit {
		o.State = nil
	}

	size += len(o.State)
	if size+states > limit {
		for i := range o.Streams {
			o.Streams[i].State = nil
		}

		states = 0
	}

	size += states
	for _, b := range o.Bodies {
		size += len(b.ContentType) + len(b.Data) + refSize
	}

	if size > limit {
		o.Bodies = nil
	}
}

// decodeBody decodes and validates a body. If the codec panics, the body counts as malformed.
func (s *step) decodeBody(
	p *partition,
	t *aggregates.Type,
	c *event.Command,
	content string,
	data []byte,
) (body any, fields []event.FieldError, err error) {
	defer func() {
		if reason := recover(); reason != nil {
			if s.panicked != nil {
				s.panicked(p, c, "", reason, debug.Stack())
			}

			body, fields, err = nil, nil, fmt.Errorf("%w: the body could not be read", event.ErrMalformed)
		}
	}()
	if body, err = t.Codec.DecodeCommand(c.Type, content, data); err != nil {
		return nil, nil, err
	}

	return body, t.Codec.ValidateCommand(body), nil
}

func (s *step) attachState(p *partition, c *event.Command, l *loadedStream, o *event.Outcome) {
	o.Version = l.Version
	if c.ReturnState && l.Version > 0 {
		o.State, _ = p.encoded(l) // the outcome stands without it
	}
}

// truncateText limits the length of a text in an outcome. If the broker refused the outcome, the command would be
// decided again and again.
func truncateText(s string) string {
	const limit = 2 << 10
	if len(s) <= limit {
		return s
	}

	return strings.ToValidUTF8(s[:limit], "") + "…"
}
