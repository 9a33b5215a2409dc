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
	e.reserve(17, 4*maxNumber+maxTime)
	from := len(e.headers.cur)
	e.add(hSpecVersion, specVersion)
	e.add(hSource, e.source(topic))
	at := len(e.bytes.cur)
	e.bytes.cur = strconv.AppendInt(e.bytes.cur, int64(o.Partition), 10)
	e.bytes.cur = append(e.bytes.cur, '-')
	e.bytes.cur = strconv.AppendInt(e.bytes.cur, o.CommandOffset, 10)
	e.addAppended(hID, at)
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

	value, _ := e.Body(size, func(b []byte) ([]byte, error) { return appendOutcome(b, o), nil })
	return e.record(topic, o.Partition, o.Address(), e.addBodyHeaders(OutcomeType, Protobuf, value), from)
}

// appendOutcome appends the protobuf encoding of cqrsflow.v1.Outcome. It is written by hand because there is one for
// every command. A test compares it with the generated code.
func appendOutcome(b []byte, o *event.Outcome) []byte {
	str := func(b []byte, field protowire.Number, s string) []byte {
		if s == "" {
			return b
		}

		return protowire.AppendString(protowire.AppendTag(b, field, protowire.BytesType),
			strings.ToValidUTF8(s, "\uFFFD"))
	}
	num := func(b []byte, field protowire.Number, n int64) []byte {
		if n == 0 {
			return b
		}

		return protowire.AppendVarint(protowire.AppendTag(b, field, protowire.VarintType), uint64(n))
	}
	raw := func(b []byte, field protowire.Number, v []byte) []byte {
		if len(v) == 0 {
			return b
		}

		return protowire.AppendBytes(protowire.AppendTag(b, field, protowire.BytesType), v)
	}
	b = num(b, 1, int64(o.Kind))
	b = str(b, 2, o.Code)
	b = str(b, 3, o.Message)
	var part [64]byte
	for _, f := range o.Fields {
		b = raw(b, 4, str(str(part[:0], 1, f.Field), 2, f.Message))
	}

	b = num(b, 5, int64(o.Version))
	for _, ref := range o.Events {
		b = raw(b, 6, str(str(num(str(part[:0], 1, ref.Type), 2, int64(ref.Version)), 3, ref.Aggregate), 4,
			string(ref.Stream)))
	}

	b = raw(b, 7, o.Position.Append(part[:0]))
	if o.Replayed {
		b = num(b, 8, 1)
	}
	if o.State != nil { // a state can have zero bytes
		b = protowire.AppendBytes(protowire.AppendTag(b, 9, protowire.BytesType), o.State)
	}

	b = str(raw(b, 10, o.Digest), 11, o.Command)
	for _, body := range o.Bodies {
		b = raw(b, 12, raw(str(part[:0], 1, body.ContentType), 2, body.Data))
	}

	b = raw(b, 13, o.Signature)
	if o.DeadLettered {
		b = num(b, 14, 1)
	}

	for _, s := range o.Streams {
		one := num(str(str(part[:0], 1, s.Aggregate), 2, string(s.Stream)), 3, int64(s.Version))
		if s.State != nil {
			one = protowire.AppendBytes(protowire.AppendTag(one, 4, protowire.BytesType), s.State)
		}

		b = raw(b, 15, one)
	}

	return b
}

// ParseOutcome reads a record from the outcomes topic of a log. The error is event.ErrForeign if the processor did not
// write the record, and event.ErrUndecodable if its body cannot be read.
func ParseOutcome(r *kgo.Record, log string, names *Names) (event.Outcome, error) {
	subject := header(r, hSubject)
	a, _ := addressOf(log, subject != nil, r.Key, subject, names) // a command with an invalid one has an outcome, too
	o := event.Outcome{
		Tenant:        a.Tenant,
		Boundary:      a.Boundary,
		Aggregate:     a.Aggregate,
		Stream:        a.Stream,
		Partition:     r.Partition,
		CommandOffset: -1,
		Offset:        r.Offset,
	}
	foreign := func(why string) (event.Outcome, error) {
		return o, fmt.Errorf("%w: %s/%d@%d: %s", event.ErrForeign, r.Topic, r.Partition, r.Offset, why)
	}
	if !r.Attrs.IsTransactional() {
		return foreign("it is not transactional")
	}

	ours := false
	for i := range r.Headers {
		h := &r.Headers[i]
		ok := true
		switch h.Key {
		case hType:
			ours = unsafeString(h.Value) == OutcomeType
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

	if !ours || o.CommandOffset < 0 || o.CommandID == "" {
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
			err = forEachField(v, func(field protowire.Number, _ uint64, v []byte) error {
				switch field {
				case 1:
					f.Field = string(v)
				case 2:
					f.Message = string(v)
				}

				return nil
			})
			o.Fields = append(o.Fields, f)
		case 5:
			o.Version = event.Version(n)
		case 6:
			var ref event.Ref
			err = forEachField(v, func(field protowire.Number, n uint64, v []byte) error {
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
			err = forEachField(v, func(field protowire.Number, _ uint64, v []byte) error {
				switch field {
				case 1:
					body.ContentType = names.intern(v)
				case 2:
					body.Data = append([]byte(nil), v...)
				}

				return nil
			})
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

// forEachField calls f with each field of a protobuf message: n for numbers, v for bytes.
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
		default: // from a later version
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
