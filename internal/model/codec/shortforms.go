package codec

import (
	"encoding/json"
	"strconv"
	"time"

	"github.com/tidwall/gjson"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/internal/base/timetext"
)

// expandShortForms replaces the enum words and the dates in a JSON message with the value names and the times that
// protobuf JSON requires. It returns nil if data is not valid JSON or contains neither.
func expandShortForms(data []byte, d protoreflect.MessageDescriptor) []byte {
	if !json.Valid(data) {
		return nil
	}

	var out []byte // the result for data[:copied]
	copied := 0
	scalarVisitor(func(field protoreflect.FieldDescriptor, value gjson.Result) {
		if value.Type != gjson.String {
			return
		}

		if long := longForm(field, value.Str); long != "" {
			out = append(out, data[copied:value.Index]...)
			out = strconv.AppendQuote(out, long)
			copied = value.Index + len(value.Raw)
		}
	}).visitMessage(gjson.ParseBytes(data), d, MaxDepth)
	if out == nil {
		return nil
	}

	return append(out, data[copied:]...)
}

// longForm returns how protobuf JSON writes an enum word or a date, or "" for any other text.
func longForm(field protoreflect.FieldDescriptor, text string) string {
	switch enum := field.Enum(); {
	case enum != nil && enum.Values().ByName(protoreflect.Name(text)) == nil:
		if value := ValueOf(enum, text); value != nil {
			return string(value.Name())
		}
	case isTimestamp(field) && len(text) == len(time.DateOnly):
		if first, _, err := timetext.Span(text); err == nil {
			return first.Format(time.RFC3339)
		}
	}

	return ""
}
