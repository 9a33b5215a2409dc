package fields

import (
	"encoding/json/jsontext"
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/imports/internal/table"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
)

// jsonParser returns a parser that decodes a cell as the HTTP API decodes the field. If isString is true, a text is the
// content of a JSON string, such as base64. Otherwise it is JSON itself.
func jsonParser(parent protoreflect.Message, field protoreflect.FieldDescriptor, isString bool) parser {
	parentType, start := parent.Type(), []byte(`{"`+field.TextName()+`":`)
	return func(row *table.Row, column string) protoreflect.Value {
		text := row.Text(column)
		value := jsontext.Value(text)
		if isString && !row.IsJSON(column) {
			value, _ = jsontext.AppendQuote(nil, text) // It fails only for invalid UTF-8.
		} else if !value.IsValid() || !isContainer(text) && !isValue(field) && !isString {
			row.Fail(column, "%.60q is not %s", text, describeJSON(field))
			return protoreflect.Value{}
		}

		body, message := slices.Concat(start, value, []byte("}")), parentType.New()
		err := codec.UnmarshalInput(codec.ContentTypeJSON, body, message.Interface())
		if err == nil {
			err = codec.CheckIntegers(codec.ContentTypeJSON, body, message.Interface())
		}
		if err != nil {
			row.Fail(column, "%s", strings.TrimPrefix(err.Error(), event.ErrMalformed.Error()+": "))
		}
		if err != nil || !message.Has(field) {
			return protoreflect.Value{}
		}

		return message.Get(field)
	}
}

func isContainer(json string) bool {
	json = strings.TrimSpace(json)
	return json == "null" || strings.HasPrefix(json, "{") || strings.HasPrefix(json, "[")
}

// isValue reports whether a field accepts any JSON value.
func isValue(field protoreflect.FieldDescriptor) bool {
	return field.Message() != nil && field.Message().FullName() == "google.protobuf.Value"
}

func describeJSON(field protoreflect.FieldDescriptor) string {
	switch nested := nestedMessage(field); {
	case field.IsList():
		return "a JSON array"
	case nested != nil && nested.Fields().Len() > 0:
		example := path{field, nested.Fields().Get(0)}
		return "a JSON object; for one of its fields, name the column like " + example.String()
	case isValue(field):
		return "JSON"
	default:
		return "a JSON object"
	}
}
