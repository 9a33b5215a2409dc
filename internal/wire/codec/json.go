package codec

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow/event"
)

// JSON implements schemas.JSON, which describes the format. If m contains text that is not valid UTF-8, or fails
// [Check], the error wraps [event.ErrInvalid].
func JSON(m proto.Message) ([]byte, error) {
	// The JSON parsers of Go and PostgreSQL also limit the nesting depth.
	if f := inspect(m, MaxDepth); f != nil && f.Message == tooDeep {
		return nil, Check(m)
	}

	const usualBytes = 384
	out, err := appendMessage(make([]byte, 0, usualBytes), m.ProtoReflect())
	if err != nil {
		return nil, fmt.Errorf("%w: render %s: %w", event.ErrInvalid, m.ProtoReflect().Descriptor().FullName(), err)
	}

	return out, nil
}

func appendMessage(buf []byte, m protoreflect.Message) ([]byte, error) {
	if m.Descriptor().ParentFile().Package() == "google.protobuf" {
		return appendWellKnown(buf, m)
	}

	buf = append(buf, '{')
	fields := m.Descriptor().Fields()
	first := true
	for i := range fields.Len() {
		field := fields.Get(i)
		if !m.Has(field) {
			continue
		}
		if !first {
			buf = append(buf, ',')
		}

		first = false
		buf = append(buf, '"')
		buf = append(buf, field.JSONName()...)
		buf = append(buf, '"', ':')
		var err error
		switch value := m.Get(field); {
		case field.IsMap():
			buf, err = appendMap(buf, field, value.Map())
		case field.IsList():
			buf, err = appendList(buf, field, value.List())
		default:
			buf, err = appendValue(buf, field, value)
		}

		if err != nil {
			return buf, fmt.Errorf("%s: %w", field.JSONName(), err)
		}
	}

	return append(buf, '}'), nil
}

// appendTime appends a time in the format of protobuf JSON: in UTC, with 0, 3, 6 or 9 fractional digits.
func appendTime(buf []byte, t *timestamppb.Timestamp) ([]byte, error) {
	if err := t.CheckValid(); err != nil {
		return buf, withoutProtoPrefix(err)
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
func appendWellKnown(buf []byte, m protoreflect.Message) ([]byte, error) {
	if t, ok := m.Interface().(*timestamppb.Timestamp); ok { // fast path: timestamps are common
		return appendTime(buf, t)
	}

	text, err := protojson.Marshal(m.Interface())
	if err != nil {
		return buf, withoutProtoPrefix(err)
	}

	out := bytes.NewBuffer(buf)
	err = json.Compact(out, text)
	return out.Bytes(), err
}

func appendList(buf []byte, field protoreflect.FieldDescriptor, list protoreflect.List) ([]byte, error) {
	buf = append(buf, '[')
	for i := range list.Len() {
		if i > 0 {
			buf = append(buf, ',')
		}

		var err error
		if buf, err = appendValue(buf, field, list.Get(i)); err != nil {
			return buf, err
		}
	}

	return append(buf, ']'), nil
}

func appendMap(buf []byte, field protoreflect.FieldDescriptor, entries protoreflect.Map) ([]byte, error) {
	// Each key is formatted once, because formatting takes far longer than comparing.
	type entry struct {
		key   string
		value protoreflect.Value
	}
	sorted := make([]entry, 0, entries.Len())
	entries.Range(func(key protoreflect.MapKey, value protoreflect.Value) bool {
		sorted = append(sorted, entry{key.String(), value})
		return true
	})
	slices.SortFunc(sorted, func(a, b entry) int { return strings.Compare(a.key, b.key) })
	valueField := field.MapValue()
	buf = append(buf, '{')
	for i, next := range sorted {
		if i > 0 {
			buf = append(buf, ',')
		}

		var err error
		if buf, err = appendString(buf, next.key); err != nil {
			return buf, err
		}

		buf = append(buf, ':')
		if buf, err = appendValue(buf, valueField, next.value); err != nil {
			return buf, err
		}
	}

	return append(buf, '}'), nil
}

func appendValue(buf []byte, field protoreflect.FieldDescriptor, value protoreflect.Value) ([]byte, error) {
	if field.Kind() == protoreflect.StringKind { // Interface would allocate
		return appendString(buf, value.String())
	}

	switch v := value.Interface().(type) {
	case bool:
		return strconv.AppendBool(buf, v), nil
	case int32:
		return strconv.AppendInt(buf, int64(v), 10), nil
	case int64:
		if IsNumber(field) {
			return strconv.AppendInt(buf, v, 10), nil
		}

		return append(strconv.AppendInt(append(buf, '"'), v, 10), '"'), nil
	case uint32:
		return strconv.AppendUint(buf, uint64(v), 10), nil
	case uint64:
		if IsNumber(field) {
			return strconv.AppendUint(buf, v, 10), nil
		}

		return append(strconv.AppendUint(append(buf, '"'), v, 10), '"'), nil
	case float32:
		return appendFloat(buf, float64(v), 32), nil
	case float64:
		return appendFloat(buf, v, 64), nil
	case []byte:
		buf = append(buf, '"')
		buf = base64.StdEncoding.AppendEncode(buf, v)
		return append(buf, '"'), nil
	case protoreflect.EnumNumber:
		return appendEnum(buf, field.Enum(), v)
	case protoreflect.Message:
		return appendMessage(buf, v)
	}

	return buf, fmt.Errorf("cannot render a field of kind %s", field.Kind())
}

// IsNumber reports whether a 64-bit integer field is encoded as a JSON number rather than a string, that is, whether
// the field has the option jstype = JS_NUMBER.
func IsNumber(field protoreflect.FieldDescriptor) bool {
	o, _ := field.Options().(*descriptorpb.FieldOptions)
	return o.GetJstype() == descriptorpb.FieldOptions_JS_NUMBER
}

// appendEnum appends the word for a value, or its number if the schema does not define it.
func appendEnum(buf []byte, enum protoreflect.EnumDescriptor, number protoreflect.EnumNumber) ([]byte, error) {
	if enum.Values().ByNumber(number) == nil {
		return strconv.AppendInt(buf, int64(number), 10), nil
	}

	return appendString(buf, WordOf(enum, number))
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

func appendString(buf []byte, s string) ([]byte, error) {
	if !utf8.ValidString(s) {
		return buf, fmt.Errorf("%.40q is not valid UTF-8", s)
	}

	const hex = "0123456789abcdef"
	buf = append(buf, '"')
	start := 0
	for i := range len(s) {
		c := s[i]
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
