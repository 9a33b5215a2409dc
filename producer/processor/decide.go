package processor

import (
	"errors"
	"fmt"
	"runtime/debug"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"go.opentelemetry.io/otel/attribute"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/record"
	"github.com/cqrsflow/cqrsflow/producer"
	"github.com/cqrsflow/cqrsflow/producer/processor/internal/store"
	"github.com/cqrsflow/cqrsflow/topology"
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
	// who verifies principals and their permissions.
	who gate
	// reject are the commands that an operator has rejected.
	reject rejected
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
	command event.Command
	outcome event.Outcome
	digest  store.Digest
	events  []event.Envelope
	refs    []event.Ref
	// meaning is what the digest is made of.
	meaning []byte
	// sender is what is known about who sent the command.
	sender sender
	// denial is why the command was denied, if it was.
	denial Denial
	// single has the type lists of commands that append one event, by type.
	single map[string][]string
}

// types returns the events' types. The list is shared and must not be modified.
func (s *scratch) types(events []event.Envelope) []string {
	if len(events) == 1 {
		t := events[0].Type
		if s.single == nil {
			s.single = map[string][]string{}
		}
		if _, ok := s.single[t]; !ok {
			s.single[t] = []string{t}
		}
		return s.single[t]
	}
	var out []string
	for i := range events {
		out = append(out, events[i].Type)
	}
	return out
}

// command decides one record of the partition's commands topic. It emits the events and the outcome, and adds them to
// the overlay. The returned outcome refers to memory that is reused for the next command. An error means that the store
// has failed, not the command.
func (s *step) command(p *partition, r *kgo.Record, now time.Time) (event.Outcome, error) {
	c, o := &s.scratch.command, &s.scratch.outcome
	var content string
	var perr error
	*c, content, perr = record.ParseCommand(r, &s.names)
	span := s.traces.begin(c, p, r)
	*o = event.Outcome{Aggregate: p.typ.Name, Stream: c.Stream, CommandID: c.ID, Partition: r.Partition, CommandOffset: r.Offset,
		CorrelationID: c.CorrelationID, TraceParent: c.TraceParent}
	if err := s.identify(p, r, c, content, now); err != nil {
		return *o, err
	}
	o.Principal, o.Origin, o.RecordedTime = c.Principal, c.Origin, p.recorded(now, r.Timestamp, c.After)
	if err := s.decide(p, r, c, content, perr, now, o); err != nil {
		return *o, err
	}
	s.spend(p, r, o)
	if p.over.lastAppend >= 0 {
		o.Position = event.Position{Aggregate: p.typ.Name, Partition: p.number, Offset: p.over.lastAppend}
	}
	size := len(o.State)
	for i := range o.Events {
		size += len(o.Events[i].Type) + refSize
	}
	if size > p.limits.eventBytes {
		size, o.State = size-len(o.State), nil
	}
	for i := range o.Bodies {
		size += len(o.Bodies[i].ContentType) + len(o.Bodies[i].Data) + refSize
	}
	if size > p.limits.eventBytes {
		o.Bodies = nil
	}
	o.Message = clipped(o.Message)
	if len(o.Events) == 0 {
		o.Command = clipped(c.Type)
	}
	for i := range o.Fields {
		o.Fields[i].Field, o.Fields[i].Message = clipped(o.Fields[i].Field), clipped(o.Fields[i].Message)
	}
	if s.traces.tracer != nil {
		span.Set(attribute.String("cqrsflow.outcome", o.Kind.String()), attribute.String("cqrsflow.code", o.Code))
	}
	s.park(p, c, o)
	rec := s.enc.Outcome(o, p.topics.Outcomes)
	s.emit(rec)
	p.over.outcomes = append(p.over.outcomes, rec)
	p.over.nextCommand = r.Offset + 1
	return *o, nil
}

func (s *step) decide(p *partition, r *kgo.Record, c *event.Command, content string, perr error, now time.Time, o *event.Outcome) error {
	invalid := func(code, message string, fields []event.FieldError) error {
		o.Kind, o.Code, o.Message, o.Fields = event.Invalid, code, strings.ToValidUTF8(message, "\uFFFD"), fields
		return nil
	}
	// 1. Decode and validate.
	if perr != nil {
		return invalid(producer.CodeMalformed, perr.Error(), nil)
	}
	if want := topology.PartitionOf(c.Stream, p.count); want != p.number {
		return invalid(producer.CodeWrongPartition, fmt.Sprintf("the key %s belongs on partition %d of %d (murmur2), not on %d", c.Stream, want, p.count, p.number), nil)
	}
	if s.reject.has(p, c, r.Offset) { // before any function of the aggregate is called
		o.Kind, o.Code, o.Message = event.Rejected, producer.CodeRejectedByOperator, "an operator has rejected the command"
		return nil
	}
	body, fields, err := s.read(p, c, content, r.Value)
	switch {
	case errors.Is(err, event.ErrUnknownType):
		return invalid(producer.CodeUnknownCommand, fmt.Sprintf("%s has no command %q", p.typ.Name, c.Type), nil)
	case err != nil:
		return invalid(producer.CodeMalformed, err.Error(), nil)
	case len(fields) > 0:
		return invalid(producer.CodeInvalid, "the command breaks the rules of its schema", fields)
	}

	// 2. Load and replay.
	l, err := p.load(c.Stream)
	if err != nil && unreadable(err) {
		o.Kind, o.Code, o.Message = event.Rejected, producer.CodeStreamUndecodable, "the stream contains an event that cannot be read"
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
		o.Kind, o.Code, o.Message = event.Denied, d.Code, d.message()
		return nil
	}

	// 4. Look for a repeated command.
	key := commandKeyOf(c.Stream, c.Principal, c.ID)
	k, err := p.lookup(key)
	if err != nil {
		return err
	}
	if k != nil {
		if k.Digested && k.Digest != s.scratch.digest {
			return invalid(producer.CodeCommandIDReused, fmt.Sprintf("the command ID %s was used for another command of %s", c.ID, c.Stream), nil)
		}
		o.Kind, o.Replayed, o.Events = event.Accepted, k.Offset != r.Offset, k.Refs()
		return s.withState(p, c, l, o)
	}
	// 5. Check the expected version.
	if c.ExpectedVersion != nil && *c.ExpectedVersion != l.Version {
		o.Kind, o.Code = event.Conflict, producer.CodeVersionConflict
		o.Message = fmt.Sprintf("expected version %d of %s, but it is %d", *c.ExpectedVersion, c.Stream, l.Version)
		return s.withState(p, c, l, o)
	}
	// 6. Decide.
	c.RecordedTime, c.Version = o.RecordedTime, l.Version
	if c.Time.IsZero() {
		c.Time = o.RecordedTime
	}
	c.Time = c.Time.Truncate(time.Microsecond)
	next, events, used, err := s.choose(p, c, body, l)
	o.Variant = used
	if r, ok := errors.AsType[*event.Rejection](err); ok {
		o.Kind, o.Code, o.Message = event.Rejected, r.Code, strings.ToValidUTF8(r.Message, "\uFFFD")
		return s.withState(p, c, l, o)
	}
	if err != nil {
		return err
	}
	// 7. Append.
	o.Kind, o.Events = event.Accepted, s.scratch.refs[:0]
	for i := range events {
		env := &events[i]
		env.CommandOffset, env.Partition, env.LastOfCommand = r.Offset, p.number, i == len(events)-1
		rec := s.enc.Event(env, p.topics.Events)
		s.emit(rec)
		p.over.events = append(p.over.events, appended{env: *env, record: rec})
		o.Events = append(o.Events, event.Ref{Type: env.Type, Version: env.Version})
		if c.Awaited {
			o.Bodies = append(o.Bodies, event.Body{ContentType: env.ContentType, Data: env.Data})
		}
	}
	s.scratch.refs = o.Events
	if len(events) > 0 {
		p.over.streams[c.Stream] = next
		p.over.lastAppend = r.Offset
		if plausible(o.RecordedTime, now, r.Timestamp) { // the stream may have it from a wrong clock
			p.over.recorded = o.RecordedTime
		}
	}
	p.remember(key, store.Accepted{Offset: r.Offset, Recorded: o.RecordedTime.UnixNano(), Version: next.Version,
		Digest: s.scratch.digest, Digested: true, Types: s.scratch.types(events)})
	return s.withState(p, c, next, o)
}

// read decodes and validates a body. If the codec panics, the body counts as malformed.
func (s *step) read(p *partition, c *event.Command, content string, data []byte) (body any, fields []event.FieldError, err error) {
	defer func() {
		if reason := recover(); reason != nil {
			if s.panicked != nil {
				s.panicked(p, c, "", reason, debug.Stack())
			}
			body, fields, err = nil, nil, fmt.Errorf("%w: the body could not be read", event.ErrMalformed)
		}
	}()
	if body, err = p.typ.Codec.DecodeCommand(c.Type, content, data); err != nil {
		return nil, nil, err
	}
	return body, p.typ.Codec.ValidateCommand(body), nil
}

// run calls the aggregate's functions. It returns the events with their envelopes, and the state after them. If the
// aggregate panics, the command is rejected. used is the assignment to record in the events; trial is the name of a
// variant other than the default, or empty.
func (s *step) run(p *partition, c *event.Command, v aggregates.Variant, used, trial string, body any, l *loaded) (next *loaded, events []event.Envelope, err error) {
	defer func() {
		if reason := recover(); reason != nil {
			stack := debug.Stack()
			if inner, ok := reason.(trialPanic); ok {
				reason, stack = inner.reason, inner.stack
			}
			if s.panicked != nil {
				s.panicked(p, c, trial, reason, stack)
			}
			next, events, err = nil, nil, event.Reject(producer.CodeInternal, "the command could not be decided")
		}
	}()
	var bodies []any
	if trial == "" {
		bodies, err = v.Decide(*c, body, l.State)
	} else {
		bodies, err = s.trials.decide(p.typ.Name, v, *c, body, l.State)
	}
	if err != nil {
		if _, ok := errors.AsType[*event.Rejection](err); !ok {
			if s.failed != nil && !errors.Is(err, errStuck) { // trials has already reported it
				s.failed(p, c, trial, fmt.Errorf("the error of Decide is not a rejection: %w", err))
			}
			return nil, nil, event.Reject(producer.CodeInternal, "the command could not be decided")
		}
		return nil, nil, err
	}
	if len(bodies) > maxEvents {
		return nil, nil, event.Reject(producer.CodeEventTooLarge, "the command would append %d events; at most %d are allowed", len(bodies), maxEvents)
	}
	n, refs := *l, 0
	next, events = &n, s.scratch.events[:0]
	for _, b := range bodies {
		env := event.Envelope{Aggregate: p.typ.Name, Stream: c.Stream, Version: next.Version + 1, Time: c.Time, RecordedTime: c.RecordedTime,
			CausationID: c.ID, CorrelationID: c.CorrelationID, Reactions: c.Reactions, Origin: c.Origin, Awaited: c.Awaited, TraceParent: c.TraceParent, Principal: c.Principal, Variant: used}
		env.Data, err = s.enc.Body(bodySize, func(buf []byte) (data []byte, err error) {
			env.Type, env.ContentType, data, err = p.typ.Codec.EncodeEvent(buf, b)
			return data, err
		})
		if err != nil {
			if s.failed != nil {
				s.failed(p, c, trial, fmt.Errorf("encode an event: %w", err))
			}
			return nil, nil, event.Reject(producer.CodeInternal, "an event could not be recorded; the server's log has the reason")
		}
		if len(env.Data) > p.limits.eventBytes {
			return nil, nil, event.Reject(producer.CodeEventTooLarge, "the event %s would have %d bytes; at most %d are allowed", env.Type, len(env.Data), p.limits.eventBytes)
		}
		if refs += len(env.Type) + refSize; refs > p.limits.eventBytes {
			return nil, nil, event.Reject(producer.CodeEventTooLarge, "the command would append too many events for its outcome to list them")
		}
		next.Version = env.Version
		next.bytes += len(env.Data)
		events = append(events, env)
	}
	s.scratch.events = events
	if len(events) > 0 {
		next.State = p.typ.Evolve(l.State, bodies...)
		if err := p.checkState(next, c.ReturnState); err != nil {
			if s.failed != nil {
				s.failed(p, c, trial, fmt.Errorf("the state after its events: %w", err))
			}
			return nil, nil, event.Reject(producer.CodeInternal, "the resulting state could not be encoded")
		}
	}
	next.RecordedTime = c.RecordedTime
	next.head.Version = next.Version
	next.head.RecordedTime = c.RecordedTime.UnixNano()
	next.head.EffectiveMax = max(next.head.EffectiveMax, c.Time.UnixNano())
	return next, events, nil
}

// maxEvents is the maximum number of events per command. The outcome lists them all, and must not be too large for
// Kafka.
const maxEvents = 10_000

// refSize is the approximate size of an event's reference in an outcome, without its type.
const refSize = 16

// bodySize is enough for most bodies. Larger ones get their own memory.
const bodySize = 256

func (s *step) withState(p *partition, c *event.Command, l *loaded, o *event.Outcome) error {
	o.Version = l.Version
	if !c.ReturnState || l.Version == 0 {
		return nil
	}
	o.State, _ = p.encoded(l) // the outcome stands without it
	return nil
}

// clipped limits the length of a text in an outcome. If the broker refused the outcome, the command would be decided
// restoreAgain and again.
func clipped(s string) string {
	const limit = 2 << 10
	if len(s) <= limit {
		return s
	}
	return strings.ToValidUTF8(s[:limit], "") + "…"
}
