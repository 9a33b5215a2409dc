package codec

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow/event"
)

// JSON implements schemas.JSON, which describes the format. If m contains text that is not valid UTF-8, or fails
// [Check], the error wraps [event.ErrInvalid].
func JSON(m proto.Message) ([]byte, error) {
	if err := checkDepth(m); err != nil {
		return nil, err
	}

	encoded, err := proto.MarshalOptions{AllowPartial: true}.Marshal(m)
	if err != nil {
		return nil, renderingError(m.ProtoReflect().Descriptor(), withoutProtoPrefix(err))
	}

	return JSONOf(m.ProtoReflect().Descriptor(), encoded)
}

// JSONFrom is like [JSON] for a caller who has the result of [Marshal] for m.
func JSONFrom(encoded []byte, m proto.Message) ([]byte, error) {
	if err := checkDepth(m); err != nil {
		return nil, err
	}

	return JSONOf(m.ProtoReflect().Descriptor(), encoded)
}

// checkDepth is needed because the JSON parsers of Go and PostgreSQL also limit the nesting depth.
func checkDepth(m proto.Message) error {
	if f := inspect(m, MaxDepth); f != nil && f.Message == tooDeep {
		return Check(m)
	}

	return nil
}

// JSONOf converts the result of [Marshal] to JSON, without checking the depth. It leaves out unknown fields.
func JSONOf(message protoreflect.MessageDescriptor, encoded []byte) ([]byte, error) {
	const usualGrowth, spareBytes = 3, 64
	buf := make([]byte, 0, min(usualGrowth*len(encoded), len(encoded)+4<<10)+spareBytes)
	buf, err := jsonLayoutOf(message).appendMessage(buf, encoded)
	if err != nil {
		return nil, renderingError(message, err)
	}

	return buf, nil
}

func renderingError(message protoreflect.MessageDescriptor, cause error) error {
	return fmt.Errorf("%w: render %s: %w", event.ErrInvalid, message.FullName(), cause)
}

// jsonMember is a field of a message that is set, with the encoding of all its values.
type jsonMember struct {
	field *jsonField
	data  []byte
}

func (l *jsonLayout) appendMessage(buf, data []byte) ([]byte, error) {
	switch {
	case l.isTimestamp:
		return appendTime(buf, data)
	case l.wellKnown != nil:
		return appendWellKnown(buf, l.wellKnown, data)
	}

	const usualMembers = 8
	buf = append(buf, '{')
	for i, next := range l.appendMembers(make([]jsonMember, 0, usualMembers), data) {
		if i > 0 {
			buf = append(buf, ',')
		}

		buf = append(buf, '"')
		buf = append(buf, next.field.name...)
		buf = append(buf, '"', ':')
		var err error
		switch {
		case next.field.isMap:
			buf, err = next.field.appendMap(buf, next.data)
		case next.field.isList:
			buf, err = next.field.appendList(buf, next.data)
		default:
			value, _ := NextField(next.data)
			buf, err = next.field.appendValue(buf, value)
		}

		if err != nil {
			return buf, fmt.Errorf("%s: %w", next.field.name, err)
		}
	}

	return append(buf, '}'), nil
}

// appendMembers appends the declared fields of an encoded message, in the order of the schema. The encoder has another
// order, but keeps the values of a field together.
func (l *jsonLayout) appendMembers(members []jsonMember, data []byte) []jsonMember {
	var previous *jsonField
	for len(data) > 0 {
		value, rest := NextField(data)
		size := len(data) - len(rest)
		switch field := l.fields[value.Number]; {
		case field == nil || !field.accepts(value.Type):
			previous = nil
		case field == previous:
			last := &members[len(members)-1]
			last.data = last.data[:len(last.data)+size]
		default:
			members = append(members, jsonMember{field: field, data: data[:size]})
			previous = field
		}

		data = rest
	}

	slices.SortFunc(members, func(a, b jsonMember) int { return a.field.position - b.field.position })
	return members
}

// appendTime appends a time in the format of protobuf JSON: in UTC, with 0, 3, 6 or 9 fractional digits.
func appendTime(buf, data []byte) ([]byte, error) {
	seconds, nanos := DecodeTimestamp(data)
	t := timestamppb.Timestamp{Seconds: seconds, Nanos: nanos}
	if !t.IsValid() {
		invalid := timestamppb.Timestamp{Seconds: seconds, Nanos: nanos} // CheckValid moves its receiver to the heap
		return buf, withoutProtoPrefix(invalid.CheckValid())
	}

	// Package time formats RFC 3339 several times faster than other layouts, but omits all trailing zeros.
	start := len(buf)
	buf = t.AsTime().AppendFormat(append(buf, '"'), time.RFC3339Nano)
	buf = buf[:len(buf)-len("Z")]
	for digits := len(buf) - start - len(`"2006-01-02T15:04:05.`); digits > 0 && digits%3 != 0; digits++ {
		buf = append(buf, '0')
	}

	return append(buf, 'Z', '"'), nil
}

// appendWellKnown appends a well-known type, such as Duration. It uses the protobuf library, and removes the random
// spaces that the library adds.
func appendWellKnown(buf []byte, typ protoreflect.MessageType, data []byte) ([]byte, error) {
	m := typ.New().Interface()
	if err := proto.Unmarshal(data, m); err != nil {
		return buf, withoutProtoPrefix(err)
	}

	text, err := protojson.Marshal(m)
	if err != nil {
		return buf, withoutProtoPrefix(err)
	}

	out := bytes.NewBuffer(buf)
	err = json.Compact(out, text)
	return out.Bytes(), err
}

func (f *jsonField) appendList(buf, data []byte) ([]byte, error) {
	buf = append(buf, '[')
	start := len(buf)
	var packed []byte // the remaining elements of a packed list
	for len(data) > 0 || len(packed) > 0 {
		var element EncodedField
		if len(packed) > 0 {
			element, packed = nextValue(0, f.wireType, packed)
		} else if element, data = NextField(data); element.Type != f.wireType {
			packed = element.Bytes
			continue
		}

		if len(buf) > start {
			buf = append(buf, ',')
		}

		var err error
		if buf, err = f.appendValue(buf, element); err != nil {
			return buf, err
		}
	}

	return append(buf, ']'), nil
}

// appendMap sorts the entries by the texts of their keys.
func (f *jsonField) appendMap(buf, data []byte) ([]byte, error) {
	const keyNumber, valueNumber = 1, 2
	keyField := f.nested().fields[keyNumber]
	valueField := f.nested().fields[valueNumber]

	type entry struct{ key, data []byte }
	var sorted []entry
	for len(data) > 0 {
		var next EncodedField
		next, data = NextField(data)
		key := FindField(next.Bytes, keyNumber)
		if keyField.kind != protoreflect.StringKind {
			key.Bytes = keyField.appendScalar(nil, key.bits())
		}

		sorted = append(sorted, entry{key.Bytes, next.Bytes})
	}

	slices.SortFunc(sorted, func(a, b entry) int { return bytes.Compare(a.key, b.key) })
	buf = append(buf, '{')
	for i, next := range sorted {
		if i > 0 {
			buf = append(buf, ',')
		}

		var err error
		if buf, err = appendString(buf, next.key); err != nil {
			return buf, err
		}

		if buf, err = valueField.appendValue(append(buf, ':'), FindField(next.data, valueNumber)); err != nil {
			return buf, err
		}
	}

	return append(buf, '}'), nil
}

func (f *jsonField) appendValue(buf []byte, value EncodedField) ([]byte, error) {
	switch {
	case f.kind == protoreflect.StringKind:
		return appendString(buf, value.Bytes)
	case f.nested != nil:
		return f.nested().appendMessage(buf, value.Bytes)
	case f.kind == protoreflect.BytesKind:
		return append(base64.StdEncoding.AppendEncode(append(buf, '"'), value.Bytes), '"'), nil
	case f.isQuoted:
		return append(f.appendScalar(append(buf, '"'), value.bits()), '"'), nil
	default:
		return f.appendScalar(buf, value.bits()), nil
	}
}

// appendScalar appends a bool, a number or an enum value. An enum value that the schema does not define is a number.
func (f *jsonField) appendScalar(buf []byte, bits uint64) []byte {
	switch f.kind {
	case protoreflect.BoolKind:
		return strconv.AppendBool(buf, bits != 0)
	case protoreflect.FloatKind:
		return appendFloat(buf, float64(math.Float32frombits(uint32(bits))), 32)
	case protoreflect.DoubleKind:
		return appendFloat(buf, math.Float64frombits(bits), 64)
	case protoreflect.Uint32Kind, protoreflect.Fixed32Kind, protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		return strconv.AppendUint(buf, bits, 10)
	case protoreflect.Sint32Kind, protoreflect.Sint64Kind:
		return strconv.AppendInt(buf, protowire.DecodeZigZag(bits), 10)
	case protoreflect.Int64Kind, protoreflect.Sfixed64Kind:
		return strconv.AppendInt(buf, int64(bits), 10)
	}

	if word, isDefined := f.words[protoreflect.EnumNumber(bits)]; isDefined {
		return append(buf, word...)
	}

	return strconv.AppendInt(buf, int64(int32(bits)), 10)
}

// IsNumber reports whether a 64-bit integer field is encoded as a JSON number rather than a string, that is, whether
// the field has the option jstype = JS_NUMBER.
func IsNumber(field protoreflect.FieldDescriptor) bool {
	o, _ := field.Options().(*descriptorpb.FieldOptions)
	return o.GetJstype() == descriptorpb.FieldOptions_JS_NUMBER
}

func appendFloat(buf []byte, v float64, bits int) []byte {
	switch {
	case math.IsNaN(v):
		return append(buf, `"NaN"`...)
	case math.IsInf(v, 1):
		return append(buf, `"Infinity"`...)
	case math.IsInf(v, -1):
		return append(buf, `"-Infinity"`...)
	}

	return strconv.AppendFloat(buf, v, 'g', -1, bits)
}

func appendString(buf, s []byte) ([]byte, error) {
	if !utf8.Valid(s) {
		return buf, fmt.Errorf("%.40q is not valid UTF-8", s)
	}

	const hex = "0123456789abcdef"
	buf = append(buf, '"')
	start := 0
	for i, c := range s {
		if c >= 0x20 && c != '"' && c != '\\' {
			continue
		}

		buf = append(buf, s[start:i]...)
		start = i + 1
		switch c {
		case '"', '\\':
			buf = append(buf, '\\', c)
		case '\n':
			buf = append(buf, '\\', 'n')
		case '\r':
			buf = append(buf, '\\', 'r')
		case '\t':
			buf = append(buf, '\\', 't')
		default:
			buf = append(buf, '\\', 'u', '0', '0', hex[c>>4], hex[c&0xf])
		}
	}

	buf = append(buf, s[start:]...)
	return append(buf, '"'), nil
}
