package record

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/cqrsflow/cqrsflow/event"
)

// Outcome returns the record of an outcome for the given topic.
func (e *Encoder) Outcome(o *event.Outcome, topic string) *kgo.Record {
	const maxHeaders = 17
	e.reserve(maxHeaders, 4*maxNumber+maxTime)
	from := len(e.headers.cur)
	e.add(hSpecVersion, specVersion)
	e.add(hSource, e.source(topic))
	idStart := len(e.bytes.cur)
	e.bytes.cur = strconv.AppendInt(e.bytes.cur, int64(o.Partition), 10)
	e.bytes.cur = append(e.bytes.cur, '-')
	e.bytes.cur = strconv.AppendInt(e.bytes.cur, o.CommandOffset, 10)
	e.addAppended(hID, idStart)
	e.add(hType, outcomeType)
	e.addTime(hRecordedTime, o.RecordedTime)
	e.addNumber(hStreamVersion, int64(o.Version))
	e.addNumber(hCommandOffset, o.CommandOffset)
	e.addText(hCausationID, o.CommandID)
	e.addText(hCorrelationID, o.CorrelationID)
	e.addText(hTraceParent, o.TraceParent)
	e.addText(hAuth, o.Principal)
	e.addText(hVariant, o.Variant)
	e.addText(hOrigin, o.Origin)

	body, _ := e.Body(estimateOutcomeSize(o), func(b []byte) ([]byte, error) { return appendOutcome(b, o), nil })
	value := e.addBodyHeaders(OutcomeType, Protobuf, body)
	return e.record(topic, o.Partition, o.Address(), value, from)
}

// estimateOutcomeSize returns the approximate size of an encoded outcome in bytes. The constants allow for tags,
// lengths and numbers.
func estimateOutcomeSize(o *event.Outcome) int {
	size := 64 + len(o.Code) + len(o.Message) + len(o.State) + len(o.Digest) + len(o.Command) + len(o.Signature)
	for _, f := range o.Fields {
		size += len(f.Field) + len(f.Message) + 12
	}

	for _, ref := range o.Events {
		size += len(ref.Type) + len(ref.Aggregate) + len(ref.Stream) + 20
	}

	for _, s := range o.Streams {
		size += len(s.Aggregate) + len(s.Stream) + len(s.State) + 24
	}

	for _, body := range o.Bodies {
		size += len(body.ContentType) + len(body.Data) + 16
	}

	return size
}

// appendOutcome appends the protobuf encoding of cqrsflow.v1.Outcome. The encoder is written by hand for speed, because
// every command has an outcome. A test compares it with the generated code. The numbers are the field numbers of the
// schema.
func appendOutcome(b []byte, o *event.Outcome) []byte {
	b = appendNumber(b, 1, int64(o.Kind))
	b = appendString(b, 2, o.Code)
	b = appendString(b, 3, o.Message)

	var scratch [64]byte // nested messages that fit need no allocation
	for _, f := range o.Fields {
		nested := appendString(scratch[:0], 1, f.Field)
		nested = appendString(nested, 2, f.Message)
		b = appendBytes(b, 4, nested)
	}

	b = appendNumber(b, 5, int64(o.Version))
	for _, ref := range o.Events {
		nested := appendString(scratch[:0], 1, ref.Type)
		nested = appendNumber(nested, 2, int64(ref.Version))
		nested = appendString(nested, 3, ref.Aggregate)
		nested = appendString(nested, 4, string(ref.Stream))
		b = appendBytes(b, 6, nested)
	}

	b = appendBytes(b, 7, o.Position.Append(scratch[:0]))
	if o.Replayed {
		b = appendNumber(b, 8, 1)
	}

	b = appendOptionalBytes(b, 9, o.State)
	b = appendBytes(b, 10, o.Digest)
	b = appendString(b, 11, o.Command)
	for _, body := range o.Bodies {
		nested := appendString(scratch[:0], 1, body.ContentType)
		nested = appendBytes(nested, 2, body.Data)
		b = appendBytes(b, 12, nested)
	}

	b = appendBytes(b, 13, o.Signature)
	if o.DeadLettered {
		b = appendNumber(b, 14, 1)
	}

	for _, s := range o.Streams {
		nested := appendString(scratch[:0], 1, s.Aggregate)
		nested = appendString(nested, 2, string(s.Stream))
		nested = appendNumber(nested, 3, int64(s.Version))
		nested = appendOptionalBytes(nested, 4, s.State)
		b = appendBytes(b, 15, nested)
	}

	return b
}

// appendString appends a string field unless it is empty. Protobuf requires valid UTF-8.
func appendString(b []byte, field protowire.Number, s string) []byte {
	if s == "" {
		return b
	}

	b = protowire.AppendTag(b, field, protowire.BytesType)
	return protowire.AppendString(b, strings.ToValidUTF8(s, "\uFFFD"))
}

// appendNumber appends a varint field unless it is zero.
func appendNumber(b []byte, field protowire.Number, n int64) []byte {
	if n == 0 {
		return b
	}

	b = protowire.AppendTag(b, field, protowire.VarintType)
	return protowire.AppendVarint(b, uint64(n))
}

// appendBytes appends a bytes field or a nested message unless it is empty.
func appendBytes(b []byte, field protowire.Number, value []byte) []byte {
	if len(value) == 0 {
		return b
	}

	return appendOptionalBytes(b, field, value)
}

// appendOptionalBytes appends a bytes field unless it is nil. States need this, because a state can have zero bytes.
func appendOptionalBytes(b []byte, field protowire.Number, value []byte) []byte {
	if value == nil {
		return b
	}

	b = protowire.AppendTag(b, field, protowire.BytesType)
	return protowire.AppendBytes(b, value)
}

// ParseOutcome reads a record from the outcomes topic of a log. The error is event.ErrForeign if the processor did not
// write the record, and event.ErrUndecodable if its body cannot be read.
func ParseOutcome(r *kgo.Record, log string, names *Names) (event.Outcome, error) {
	subject := header(r, hSubject)
	// A command with an invalid address also has an outcome, so the error is ignored.
	a, _ := addressOf(log, subject != nil, r.Key, subject, names)
	o := event.Outcome{
		Tenant:        a.Tenant,
		Boundary:      a.Boundary,
		Aggregate:     a.Aggregate,
		Stream:        a.Stream,
		Partition:     r.Partition,
		CommandOffset: -1,
		Offset:        r.Offset,
	}
	foreign := func(reason string) (event.Outcome, error) {
		return o, fmt.Errorf("%w: %s/%d@%d: %s", event.ErrForeign, r.Topic, r.Partition, r.Offset, reason)
	}
	if !r.Attrs.IsTransactional() {
		return foreign("it is not transactional")
	}

	isOutcome := false
	for i := range r.Headers {
		h := &r.Headers[i]
		ok := true
		switch h.Key {
		case hType:
			isOutcome = unsafeString(h.Value) == OutcomeType
		case hContentType:
			ok = unframe(r, h)
		case hRecordedTime:
			o.RecordedTime, ok = names.recordedTime(h.Value)
		case hCommandOffset:
			o.CommandOffset, ok = parseDigits(h.Value)
		case hCausationID:
			o.CommandID = string(h.Value)
		case hCorrelationID:
			o.CorrelationID = string(h.Value)
		case hTraceParent:
			o.TraceParent = string(h.Value)
		case hAuth:
			o.Principal = string(h.Value)
		case hOrigin:
			o.Origin = string(h.Value)
		case hVariant:
			o.Variant = string(h.Value) // not interned: it contains a unit, and rarely repeats
		}

		if !ok {
			return foreign(fmt.Sprintf("header %s is %q", h.Key, clip(h.Value)))
		}
	}

	if !isOutcome || o.CommandOffset < 0 || o.CommandID == "" {
		return foreign("a header is missing")
	}

	if err := parseOutcome(r.Value, names, &o); err != nil {
		return o, fmt.Errorf("%w: outcome %s/%d@%d: %w", event.ErrUndecodable, r.Topic, r.Partition, r.Offset, err)
	}
	if len(o.Bodies) != len(o.Events) {
		o.Bodies = nil
	}

	return o, nil
}

// parseOutcome is the counterpart of appendOutcome. A test compares it with the generated code, too.
func parseOutcome(b []byte, names *Names, o *event.Outcome) error {
	return forEachField(b, func(field protowire.Number, n uint64, v []byte) (err error) {
		switch field {
		case 1:
			o.Kind = event.Kind(n)
		case 2:
			o.Code = string(v)
		case 3:
			o.Message = string(v)
		case 4:
			var f event.FieldError
			f, err = parseFieldError(v)
			o.Fields = append(o.Fields, f)
		case 5:
			o.Version = event.Version(n)
		case 6:
			var ref event.Ref
			ref, err = parseEventRef(v, names)
			o.Events = append(o.Events, ref)
		case 7:
			o.Position, err = event.ParsePosition(string(v))
		case 8:
			o.Replayed = n != 0
		case 9:
			o.State = append([]byte{}, v...)
		case 10:
			o.Digest = append([]byte(nil), v...)
		case 11:
			o.Command = names.intern(v)
		case 12:
			var body event.Body
			body, err = parseBody(v, names)
			o.Bodies = append(o.Bodies, body)
		case 13:
			o.Signature = append([]byte(nil), v...)
		case 14:
			o.DeadLettered = n != 0
		case 15:
			var s event.StreamState
			s, err = parseStreamState(v, names)
			o.Streams = append(o.Streams, s)
		}

		return err
	})
}

func parseFieldError(b []byte) (f event.FieldError, err error) {
	err = forEachField(b, func(field protowire.Number, _ uint64, v []byte) error {
		switch field {
		case 1:
			f.Field = string(v)
		case 2:
			f.Message = string(v)
		}

		return nil
	})
	return f, err
}

func parseEventRef(b []byte, names *Names) (ref event.Ref, err error) {
	err = forEachField(b, func(field protowire.Number, n uint64, v []byte) error {
		switch field {
		case 1:
			ref.Type = names.intern(v)
		case 2:
			ref.Version = event.Version(n)
		case 3:
			ref.Aggregate = names.intern(v)
		case 4:
			ref.Stream = event.StreamID(v)
		}

		return nil
	})
	return ref, err
}

func parseBody(b []byte, names *Names) (body event.Body, err error) {
	err = forEachField(b, func(field protowire.Number, _ uint64, v []byte) error {
		switch field {
		case 1:
			body.ContentType = names.intern(v)
		case 2:
			body.Data = append([]byte(nil), v...)
		}

		return nil
	})
	return body, err
}

func parseStreamState(b []byte, names *Names) (s event.StreamState, err error) {
	err = forEachField(b, func(field protowire.Number, n uint64, v []byte) error {
		switch field {
		case 1:
			s.Aggregate = names.intern(v)
		case 2:
			s.Stream = event.StreamID(v)
		case 3:
			s.Version = event.Version(n)
		case 4:
			s.State = append([]byte{}, v...)
		}

		return nil
	})
	return s, err
}

// forEachField calls f with each field of a protobuf message. n is the value of a varint field, and v is the value of a
// length-delimited field.
func forEachField(b []byte, f func(field protowire.Number, n uint64, v []byte) error) error {
	for len(b) > 0 {
		field, typ, size := protowire.ConsumeTag(b)
		if size < 0 {
			return protowire.ParseError(size)
		}

		b = b[size:]
		var n uint64
		var v []byte
		switch typ {
		case protowire.VarintType:
			n, size = protowire.ConsumeVarint(b)
		case protowire.BytesType:
			v, size = protowire.ConsumeBytes(b)
		default: // a later version wrote this field; f ignores the number 0
			size = protowire.ConsumeFieldValue(field, typ, b)
			if size >= 0 {
				field = 0
			}
		}

		if size < 0 {
			return protowire.ParseError(size)
		}

		if err := f(field, n, v); err != nil {
			return err
		}

		b = b[size:]
	}

	return nil
}
