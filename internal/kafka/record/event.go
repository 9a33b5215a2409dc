package record

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
)

// Event returns the record of an event for the given topic. env.Data must not change afterwards.
func (e *Encoder) Event(env *event.Envelope, topic string) *kgo.Record {
	const maxHeaders = 22
	e.reserve(maxHeaders, len(env.Stream)+4*maxNumber+2*maxTime)
	from := len(e.headers.cur)
	e.add(hSpecVersion, specVersion)
	e.addEventSource(env, topic)
	idStart := len(e.bytes.cur)
	e.bytes.cur = event.AppendEventID(e.bytes.cur, env.Stream, env.Version)
	e.addAppended(hID, idStart)
	e.addText(hType, env.Type)
	e.addTime(hTime, env.Time)
	e.addTime(hRecordedTime, env.RecordedTime)
	e.addNumber(hStreamVersion, int64(env.Version))
	e.addNumber(hCommandOffset, env.CommandOffset)
	if env.LastOfCommand {
		e.add(hLastOfCommand, one)
	}

	e.addText(hCausationID, env.CausationID)
	e.addText(hCorrelationID, env.CorrelationID)
	e.addText(hTraceParent, env.TraceParent)
	e.addText(hAuth, env.Principal)
	e.addText(hVariant, env.Variant)
	if env.Reactions > 0 {
		e.addNumber(hReactions, int64(env.Reactions))
	}

	e.addText(hOrigin, env.Origin)
	if env.Awaited {
		e.add(hAwaited, one)
	}

	e.addTransaction(&env.Transaction)
	value := e.addBodyHeaders(env.Type, env.ContentType, env.Data)
	return e.record(topic, env.Partition, env.Address(), value, from)
}

// PeekEvent returns the type and the recorded time of an event. It is much faster than ParseEvent, but validates less:
// ok is false for only some of the records that are not events.
func PeekEvent(r *kgo.Record, names *Names) (typ string, recorded time.Time, ok bool) {
	if !r.Attrs.IsTransactional() {
		return "", time.Time{}, false
	}

	for i := 0; i < len(r.Headers) && (typ == "" || !ok); i++ {
		switch h := &r.Headers[i]; h.Key {
		case hType:
			typ = names.intern(h.Value)
		case hRecordedTime:
			recorded, ok = names.recordedTime(h.Value)
		}
	}

	return typ, recorded, ok
}

// ParseEvent reads a record from the events topic of a log into env, which it overwrites. env.Data aliases the record,
// and the body is not examined.
//
// The error wraps event.ErrForeign if the record is not transactional or lacks headers, which means that the processor
// did not write it. Readers skip and count such records.
func ParseEvent(r *kgo.Record, log string, names *Names, env *event.Envelope) error {
	foreign := func(reason string) error {
		return fmt.Errorf("%w: %s/%d@%d: %s", event.ErrForeign, r.Topic, r.Partition, r.Offset, reason)
	}
	if !r.Attrs.IsTransactional() {
		return foreign("it is not transactional")
	}

	*env = event.Envelope{Partition: r.Partition, Offset: r.Offset, CommandOffset: -1, ContentType: Protobuf}
	var id, subject []byte
	for i := range r.Headers {
		h := &r.Headers[i]
		ok := true
		switch h.Key {
		case hID:
			id = h.Value
		case hSubject:
			subject = h.Value
		case hTransaction:
			env.Transaction, ok = parseTransaction(h.Value, names)
		case hType:
			env.Type = names.intern(h.Value)
		case hContentType:
			ok = unframe(r, h)
			env.ContentType = names.intern(h.Value)
		case hTime:
			env.Time, ok = names.effectiveTime(h.Value)
		case hRecordedTime:
			env.RecordedTime, ok = names.recordedTime(h.Value)
		case hStreamVersion:
			var v int64
			v, ok = parseDigits(h.Value)
			env.Version = event.Version(v)
		case hCommandOffset:
			env.CommandOffset, ok = parseDigits(h.Value)
		case hLastOfCommand:
			env.LastOfCommand = unsafeString(h.Value) == "1"
		case hCausationID:
			env.CausationID = string(h.Value)
		case hCorrelationID:
			env.CorrelationID = string(h.Value)
		case hTraceParent:
			env.TraceParent = string(h.Value)
		case hAuth:
			env.Principal = string(h.Value)
		case hVariant:
			env.Variant = string(h.Value) // not interned: it contains a unit, and rarely repeats
		case hReactions:
			var n int64
			n, ok = parseDigits(h.Value)
			env.Reactions = int(n)
		case hOrigin:
			env.Origin = string(h.Value)
		case hAwaited:
			env.Awaited = unsafeString(h.Value) == "1"
		}

		if !ok {
			return foreign(fmt.Sprintf("header %s is %q", h.Key, clip(h.Value)))
		}
	}

	a, addressErr := addressOf(log, subject != nil, r.Key, subject, names)
	switch {
	case addressErr != nil:
		return foreign("its key is not that of a stream")
	case env.Type == "" || env.Version < 1 || env.CommandOffset < 0 || env.RecordedTime.IsZero():
		return foreign("a header is missing")
	case r.Value == nil:
		return foreign("its value is null")
	}

	env.Tenant = a.Tenant
	env.Boundary = a.Boundary
	env.Aggregate = a.Aggregate
	env.Stream = a.Stream
	env.Data = r.Value
	var buf [event.MaxStreamID + maxNumber + 1]byte
	if want := event.AppendEventID(buf[:0], env.Stream, env.Version); string(want) != unsafeString(id) {
		return foreign(fmt.Sprintf("header ce_id is %q", clip(id)))
	}
	if env.Time.IsZero() {
		env.Time = env.RecordedTime
	}

	return nil
}
