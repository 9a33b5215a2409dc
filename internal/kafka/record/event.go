package record

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/bounded"
	"github.com/cqrsflow/cqrsflow/internal/base/maxsize"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// Event returns the record of an event for the given topic. env.Data must not change afterwards.
func (e *Encoder) Event(env *event.Envelope, topic string) *kgo.Record {
	const maxHeaders = 23
	e.reserve(maxHeaders, len(env.Stream)+4*maxNumber+2*maxTime)
	firstHeader := len(e.headers.cur)
	e.add(hSpecVersion, specVersion)
	e.addEventSource(env, topic)
	idStart := len(e.bytes.cur)
	e.bytes.cur = wire.AppendEventID(e.bytes.cur, env.Stream, env.Version)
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
	e.addText(hMetadata, env.Metadata.String())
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
	return e.record(topic, env.Partition, env.Address(), e.KeyedLogs[env.Boundary], value, firstHeader)
}

// PeekEvent returns the type and the recorded time of an event. It is much faster than ParseEvent, but validates less.
// If ok is false, the record is not an event. If ok is true, ParseEvent may still reject the record.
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

// ParseEvent reads a record from the events topic of a log into env, which it overwrites. env.Data aliases the record's
// value, which means that it is not a copy. The body is not examined.
//
// The error wraps wire.ErrForeign if the record is not transactional or lacks headers, which means that the processor
// did not write it. Readers skip and count such records.
func ParseEvent(rec *kgo.Record, logName string, names *Names, env *event.Envelope) error {
	foreignError := func(reason string) error {
		return fmt.Errorf("%w: %s/%d@%d: %s", wire.ErrForeign, rec.Topic, rec.Partition, rec.Offset, reason)
	}
	if !rec.Attrs.IsTransactional() {
		return foreignError("it is not transactional")
	}

	*env = event.Envelope{Partition: rec.Partition, Offset: rec.Offset, CommandOffset: -1, ContentType: Protobuf}
	var eventID, subject []byte
	for i := range rec.Headers {
		hdr := &rec.Headers[i]
		ok := true
		switch hdr.Key {
		case hID:
			eventID = hdr.Value
		case hSubject:
			subject = hdr.Value
		case hTransaction:
			env.Transaction, ok = parseTransaction(hdr.Value, names)
		case hType:
			env.Type = names.intern(hdr.Value)
		case hContentType:
			ok = unframe(rec, hdr)
			env.ContentType = names.intern(hdr.Value)
		case hTime:
			env.Time, ok = names.effectiveTime(hdr.Value)
		case hRecordedTime:
			env.RecordedTime, ok = names.recordedTime(hdr.Value)
		case hStreamVersion:
			var v int64
			v, ok = parseDigits(hdr.Value)
			env.Version = event.Version(v)
		case hCommandOffset:
			env.CommandOffset, ok = parseDigits(hdr.Value)
		case hLastOfCommand:
			env.LastOfCommand = unsafeString(hdr.Value) == "1"
		case hCausationID:
			env.CausationID = string(hdr.Value)
		case hCorrelationID:
			env.CorrelationID = string(hdr.Value)
		case hTraceParent:
			env.TraceParent = string(hdr.Value)
		case hMetadata:
			var err error
			env.Metadata, err = wire.ParseMetadata(string(hdr.Value))
			ok = err == nil
		case hAuth:
			env.Principal = string(hdr.Value)
		case hVariant:
			// not interned: it contains the ID of a user or another unit of the experiment
			env.Variant = string(hdr.Value)
		case hReactions:
			var n int64
			n, ok = parseDigits(hdr.Value)
			env.Reactions = int(n)
		case hOrigin:
			env.Origin = string(hdr.Value)
		case hAwaited:
			env.Awaited = unsafeString(hdr.Value) == "1"
		}

		if !ok {
			return foreignError(fmt.Sprintf("header %s is %q", hdr.Key, bounded.Clip(hdr.Value)))
		}
	}

	address, addressErr := addressOf(logName, subject != nil, rec.Key, subject, names)
	switch {
	case addressErr != nil:
		return foreignError("its key is not that of a stream")
	case env.Type == "" || env.Version < 1 || env.CommandOffset < 0 || env.RecordedTime.IsZero():
		return foreignError("a header is missing")
	case rec.Value == nil:
		return foreignError("its value is null")
	}

	env.Tenant = address.Tenant
	env.Boundary = address.Boundary
	env.Aggregate = address.Aggregate
	env.Stream = address.Stream
	env.Data = rec.Value
	var buf [maxsize.StreamID + maxNumber + 1]byte
	if want := wire.AppendEventID(buf[:0], env.Stream, env.Version); string(want) != unsafeString(eventID) {
		return foreignError(fmt.Sprintf("header ce_id is %q", bounded.Clip(eventID)))
	}
	if env.Time.IsZero() {
		env.Time = env.RecordedTime
	}

	return nil
}
