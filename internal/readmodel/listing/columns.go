package listing

import (
	"slices"
	"time"

	"github.com/tidwall/gjson"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// ColumnsOf flattens a message for a table or a CSV file. The fields of a nested message become columns of their own,
// and an amount of money is followed by its currency. A value that has no flat form, such as a map, has the kind Other.
func ColumnsOf(message protoreflect.MessageDescriptor) []Field {
	return appendColumns(nil, nil, message)
}

func appendColumns(columns []Field, parent path, message protoreflect.MessageDescriptor) []Field {
	for i := range message.Fields().Len() {
		schema := message.Fields().Get(i)
		fieldPath := append(slices.Clip(parent), schema)
		field := fieldPath.field()
		_, isComparable := kindOf(schema)
		switch {
		case !isComparable && fieldPath.canBeEntered():
			columns = appendColumns(columns, fieldPath, schema.Message())
		case !isComparable, schema.IsMap(), !plainName.MatchString(schema.JSONName()),
			field.Repeated && !slices.Contains([]Kind{Text, Enum, Integer}, field.Kind):
			field.Kind = Other
			columns = append(columns, field)
		case field.Kind == Money:
			currency := append(slices.Clip(fieldPath), schema.Message().Fields().ByName("currency"))
			columns = append(columns, field, currency.field())
		default:
			columns = append(columns, field)
		}
	}

	return columns
}

// canBeEntered reports whether the path leads to a single message that is an object in JSON, and is not inside itself.
func (p path) canBeEntered() bool {
	last := p.last()
	message := last.Message()
	if message == nil || last.Cardinality() == protoreflect.Repeated || !plainName.MatchString(last.JSONName()) {
		return false
	}

	isInside := func(step protoreflect.FieldDescriptor) bool { return step.ContainingMessage() == message }
	return message.ParentFile().Package() != "google.protobuf" && !slices.ContainsFunc(p, isInside)
}

// IsJSON reports whether the values of a column of ColumnsOf are JSON.
func (f Field) IsJSON() bool { return f.Repeated || f.Kind == Other }

// ValueIn returns the value of a column of ColumnsOf in the JSON of a row, as a text that both people and PostgreSQL
// can read. isSet is false for an unset field that can tell this from its zero value, and for an invalid value.
func (f Field) ValueIn(row gjson.Result) (text string, isSet bool) {
	value := row
	for _, step := range f.path {
		value = value.Get(gjson.Escape(step.JSONName()))
	}

	switch {
	case !value.Exists() && f.Schema.HasPresence():
		return "", false
	case !value.Exists():
		return f.zeroText(), true
	case f.IsJSON():
		return value.Get("@ugly").Raw, true // PostgreSQL adds spaces to the JSON of a list's row.
	}

	switch f.Kind {
	case Money:
		text = value.Get("amount").Str
		return text, IsDecimal(text)
	case Decimal:
		text = value.Get("value").Str
		return text, IsDecimal(text)
	case Date:
		return dateOf(value)
	case Time: // PostgreSQL would round to microseconds, whereas filters truncate.
		at, err := time.Parse(time.RFC3339Nano, value.Str)
		return at.Truncate(time.Microsecond).Format(time.RFC3339Nano), err == nil
	}

	if value.Type == gjson.String {
		return value.Str, true
	}

	return value.Raw, true
}

// zeroText returns the text of the zero value, which JSON omits.
func (f Field) zeroText() string {
	switch {
	case f.Schema.IsList():
		return "[]"
	case f.Schema.IsMap():
		return "{}"
	case f.Kind == Other:
		return "null"
	case f.Kind == Enum:
		return f.Word("0")
	case f.Kind == Bool:
		return "false"
	case f.Kind == Integer, f.Kind == Float:
		return "0"
	}

	return ""
}
