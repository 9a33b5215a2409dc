package fields

import (
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/imports/internal/table"
)

// Canonical returns a function that reads a column in one spelling, for the key of a row. So 1.12.2010 and 2010-12-01
// are the same key if the column fills a timestamp. It returns nil for a column of text. The spelling must never
// change, or imported rows would take effect again.
func (m *Mapping) Canonical(column string) func(*table.Row) string {
	target := m.renamed[table.Key(column)]
	if target == nil {
		target = findPath(m.message.Descriptor(), column)
	}
	if target == nil || m.ignored[table.Key(column)] {
		return nil
	}

	field, parse := target.field(), m.parserOf(target)
	switch kind := field.Kind(); {
	case field.IsList() || field.IsMap():
		return nil
	case field.Message() != nil && field.Message().FullName() == "google.protobuf.Timestamp":
		return func(row *table.Row) string { return CanonicalTime(row, column) }
	case field.Message() != nil && field.Message().FullName() == dateMessage:
		return unlessObject(column, func(row *table.Row) string { return row.Time(column).Format(time.DateOnly) })
	case field.Message() != nil && field.Message().FullName() == decimalMessage:
		return unlessObject(column, func(row *table.Row) string { return withoutTrailingZeros(row.Decimal(column)) })
	case kind == protoreflect.StringKind && isDecimal(target.parentIn(m.message.New()), field):
		return func(row *table.Row) string { return withoutTrailingZeros(parse(row, column).String()) }
	case field.Message() != nil || kind == protoreflect.StringKind || kind == protoreflect.BytesKind:
		return nil
	default:
		return func(row *table.Row) string { return spell(parse(row, column)) }
	}
}

// unlessObject leaves a cell that has the JSON of a message as it is.
func unlessObject(column string, canonical func(*table.Row) string) func(*table.Row) string {
	return func(row *table.Row) string {
		text := row.Text(column)
		if isContainer(text) {
			return text
		}

		return canonical(row)
	}
}

// CanonicalTime is like [Mapping.Canonical], for a column with a time.
func CanonicalTime(row *table.Row, column string) string {
	return row.Time(column).UTC().Format(time.RFC3339Nano)
}

func withoutTrailingZeros(decimal string) string {
	if !strings.Contains(decimal, ".") {
		return decimal
	}

	return strings.TrimSuffix(strings.TrimRight(decimal, "0"), ".")
}

// spell formats a number, a truth value or an enum. Value.String does that, too, but its format may change.
func spell(value protoreflect.Value) string {
	switch typed := value.Interface().(type) {
	case bool:
		return strconv.FormatBool(typed)
	case int32, int64:
		return strconv.FormatInt(value.Int(), 10)
	case uint32, uint64:
		return strconv.FormatUint(value.Uint(), 10)
	case float32, float64:
		return strconv.FormatFloat(value.Float(), 'g', -1, 64)
	case protoreflect.EnumNumber:
		return strconv.Itoa(int(typed))
	default:
		return "" // The row has recorded an error.
	}
}
