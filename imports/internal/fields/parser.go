package fields

import (
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/imports/internal/table"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
)

const dateMessage, decimalMessage = "google.type.Date", "google.type.Decimal"

// parser reads a cell that is not empty. It records a mistake in the row, and may then return an invalid value.
type parser func(row *table.Row, column string) protoreflect.Value

// newParser returns the parser for a field of parent.
func newParser(parent protoreflect.Message, field protoreflect.FieldDescriptor, isJSONLines bool) parser {
	message := field.Message()
	switch {
	case field.IsList() || field.IsMap():
		return jsonParser(parent, field, false)
	case field.Kind() == protoreflect.BytesKind:
		return jsonParser(parent, field, true)
	case field.Enum() != nil:
		return enumParser(field.Enum())
	case field.Kind() == protoreflect.StringKind && isDecimal(parent, field):
		return decimalParser(parent, field)
	case message == nil:
		return scalarParser(field.Kind())
	case message.FullName() == decimalMessage:
		parse := wrapperParser(parent, field, func(row *table.Row, column string) protoreflect.Value {
			return protoreflect.ValueOfString(row.Decimal(column))
		})
		return orObject(parent, field, parse)
	case message.FullName() == dateMessage:
		return orObject(parent, field, dateParser(parent, field))
	case !isWellKnown(message):
		return jsonParser(parent, field, false)
	}

	switch message.Name() {
	case "Timestamp":
		return secondsParser(parent, field, func(row *table.Row, column string) (int64, int32) {
			t := row.Time(column)
			return t.Unix(), int32(t.Nanosecond())
		})
	case "Duration":
		return secondsParser(parent, field, func(row *table.Row, column string) (int64, int32) {
			d := readDuration(row, column)
			return int64(d / time.Second), int32(d % time.Second)
		})
	case "BoolValue", "StringValue", "FloatValue", "DoubleValue",
		"Int32Value", "Int64Value", "UInt32Value", "UInt64Value":
		return wrapperParser(parent, field, scalarParser(message.Fields().ByName("value").Kind()))
	case "BytesValue", "FieldMask":
		return jsonParser(parent, field, true)
	default:
		return jsonParser(parent, field, isJSONLines && message.Name() == "Value")
	}
}

func scalarParser(kind protoreflect.Kind) parser {
	return func(row *table.Row, column string) protoreflect.Value {
		switch kind {
		case protoreflect.BoolKind:
			return protoreflect.ValueOfBool(row.Bool(column))
		case protoreflect.Int32Kind, protoreflect.Sint32Kind, protoreflect.Sfixed32Kind:
			return protoreflect.ValueOfInt32(int32(within(row, column, row.Int(column), math.MinInt32, math.MaxInt32)))
		case protoreflect.Int64Kind, protoreflect.Sint64Kind, protoreflect.Sfixed64Kind:
			return protoreflect.ValueOfInt64(row.Int(column))
		case protoreflect.Uint32Kind, protoreflect.Fixed32Kind:
			return protoreflect.ValueOfUint32(uint32(within(row, column, row.Int(column), 0, math.MaxUint32)))
		case protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
			return protoreflect.ValueOfUint64(row.Uint(column))
		case protoreflect.FloatKind:
			const largest = 3.4028235e38 // math.MaxFloat32 as programs print it, which is slightly more
			return protoreflect.ValueOfFloat32(float32(within(row, column, row.Float(column), -largest, largest)))
		case protoreflect.DoubleKind:
			return protoreflect.ValueOfFloat64(row.Float(column))
		default:
			text := row.Text(column)
			if text != "" && (text[0] == '{' || text[0] == '[') && row.IsJSON(column) {
				row.Fail(column, "the value must be a text, not an object or an array")
			}

			return protoreflect.ValueOfString(text)
		}
	}
}

func within[T int64 | float64](row *table.Row, column string, value, least, most T) T {
	if value < least || value > most {
		row.Fail(column, "%v is not between %v and %v", value, least, most)
		return 0
	}

	return value
}

func enumParser(enum protoreflect.EnumDescriptor) parser {
	var words []string
	exact := map[string]protoreflect.EnumNumber{}
	byKey := map[string][]protoreflect.EnumNumber{}
	for i := range enum.Values().Len() {
		value := enum.Values().Get(i)
		exact[strconv.Itoa(int(value.Number()))] = value.Number()
	}
	for i := range enum.Values().Len() { // A word such as 2 for SIZE_2 takes precedence over the number.
		value := enum.Values().Get(i)
		word := codec.WordOf(enum, value.Number())
		words = append(words, word)
		for _, name := range []string{word, string(value.Name())} {
			exact[name] = value.Number()
			if key := table.Key(name); !slices.Contains(byKey[key], value.Number()) {
				byKey[key] = append(byKey[key], value.Number())
			}
		}
	}

	return func(row *table.Row, column string) protoreflect.Value {
		text := row.Text(column)
		if number, found := exact[text]; found {
			return protoreflect.ValueOfEnum(number)
		}
		if numbers := byKey[table.Key(text)]; len(numbers) == 1 && !strings.HasPrefix(text, "-") {
			return protoreflect.ValueOfEnum(numbers[0])
		}

		row.Fail(column, "%.60q is not one of %s", text, strings.Join(words, ", "))
		return protoreflect.Value{}
	}
}

// wrapperParser returns the parser for a message whose only field, "value", is read by parse.
func wrapperParser(parent protoreflect.Message, field protoreflect.FieldDescriptor, parse parser) parser {
	wrapper, inner := parent.NewField(field).Message().Type(), field.Message().Fields().ByName("value")
	return func(row *table.Row, column string) protoreflect.Value {
		message := wrapper.New()
		message.Set(inner, parse(row, column))
		return protoreflect.ValueOfMessage(message)
	}
}

// orObject returns a parser that reads a message from its JSON, and any other cell with parse.
func orObject(parent protoreflect.Message, field protoreflect.FieldDescriptor, parse parser) parser {
	parseJSON := jsonParser(parent, field, false)
	return func(row *table.Row, column string) protoreflect.Value {
		if isContainer(row.Text(column)) {
			return parseJSON(row, column)
		}

		return parse(row, column)
	}
}

// dateParser takes the day as it is written, whatever the time zone is.
func dateParser(parent protoreflect.Message, field protoreflect.FieldDescriptor) parser {
	messageType, fields := parent.NewField(field).Message().Type(), field.Message().Fields()
	return func(row *table.Row, column string) protoreflect.Value {
		year, month, day := row.Time(column).Date()
		message := messageType.New()
		message.Set(fields.ByName("year"), protoreflect.ValueOfInt32(int32(year)))
		message.Set(fields.ByName("month"), protoreflect.ValueOfInt32(int32(month)))
		message.Set(fields.ByName("day"), protoreflect.ValueOfInt32(int32(day)))
		return protoreflect.ValueOfMessage(message)
	}
}

// secondsParser returns the parser for a Timestamp or a Duration, which have the same fields.
func secondsParser(
	parent protoreflect.Message, field protoreflect.FieldDescriptor, read func(*table.Row, string) (int64, int32),
) parser {
	messageType, fields := parent.NewField(field).Message().Type(), field.Message().Fields()
	secondsField, nanosField := fields.ByName("seconds"), fields.ByName("nanos")
	return func(row *table.Row, column string) protoreflect.Value {
		seconds, nanos := read(row, column)
		message := messageType.New()
		message.Set(secondsField, protoreflect.ValueOfInt64(seconds))
		message.Set(nanosField, protoreflect.ValueOfInt32(nanos))
		return protoreflect.ValueOfMessage(message)
	}
}

// clockDuration matches a duration as spreadsheets write it. 1:30 is not one, because it could be hours or minutes.
var clockDuration = regexp.MustCompile(`^(-?\d+):([0-5]\d):([0-5]\d(?:\.\d+)?)$`)

func readDuration(row *table.Row, column string) time.Duration {
	text := row.Text(column)
	d, err := time.ParseDuration(clockDuration.ReplaceAllString(strings.TrimSpace(text), "${1}h${2}m${3}s"))
	if err != nil {
		row.Fail(column, "%.60q is not a duration such as 90s, 1h30m or 1:30:00", text)
	}

	return d
}
