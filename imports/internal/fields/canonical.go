package fields

import (
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/imports/internal/table"
)

// Canonical returns the value of a cell in one spelling, for the key of a row. So 1.12.2010 and 2010-12-01 are the same
// key if the column fills a timestamp. The result must never change, or imported rows would take effect again.
func (m *Mapping) Canonical(row *table.Row, column string) string {
	target := m.renamed[table.Key(column)]
	if target == nil {
		target = findPath(m.message.Descriptor(), column)
	}
	if target == nil || m.ignored[table.Key(column)] {
		return strings.TrimSpace(row.Text(column))
	}

	field := target.field()
	if message := field.Message(); message != nil && message.FullName() == "google.protobuf.Timestamp" {
		return row.Time(column).UTC().Format(time.RFC3339Nano)
	}
	if field.Message() != nil || field.IsList() {
		return strings.TrimSpace(row.Text(column))
	}

	switch value := m.parserOf(target)(row, column).Interface().(type) {
	case protoreflect.EnumNumber:
		return strconv.Itoa(int(value))
	case nil, []byte:
		return strings.TrimSpace(row.Text(column))
	default:
		return strings.TrimSpace(protoreflect.ValueOf(value).String())
	}
}
