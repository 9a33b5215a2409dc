// Package fields turns the columns of a table into the fields of one protobuf message, by name.
package fields

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/imports/internal/table"
)

// Options name the columns that do not simply fill the field of their name.
type Options struct {
	Other   []string          // need no field, because flags use them, but fill the field of their name if there is one
	Only    []string          // if there are any, the columns that no option names fill no field
	Ignored []string          // fill no field
	Renamed map[string]string // from a column to the path of its field, such as total.amount
}

// Mapping reads rows as messages. It is safe for concurrent use.
type Mapping struct {
	message              protoreflect.MessageType
	isJSONLines          bool
	other, only, ignored map[string]bool // by table.Key
	renamed              map[string]path // by table.Key

	plan    atomic.Pointer[plan] // for the header, or for the members of the latest row
	parsers sync.Map             // from a field's descriptor to its parser
}

// plan says which fields some columns fill.
type plan struct {
	columns  []string
	bindings []binding
}

type binding struct {
	column string
	path   path
	parse  parser
}

// New returns the mapping for a header, which is nil for JSON Lines. Errors wrap [event.ErrInvalid].
func New(message protoreflect.MessageType, header []string, opts Options) (*Mapping, error) {
	m := &Mapping{
		message: message, isJSONLines: header == nil,
		other: keysOf(opts.Other), only: keysOf(opts.Only), ignored: keysOf(opts.Ignored), renamed: map[string]path{},
	}
	renamed := slices.Sorted(maps.Keys(opts.Renamed))
	for _, column := range renamed {
		key, target := table.Key(column), findPath(message.Descriptor(), opts.Renamed[column])
		if target == nil {
			return nil, fmt.Errorf("%w: --column names the field %q, but %s",
				event.ErrInvalid, opts.Renamed[column], describeFields(message.Descriptor()))
		}
		if m.ignored[key] || m.renamed[key] != nil {
			return nil, fmt.Errorf("%w: --column and --ignore name the column %q twice", event.ErrInvalid, column)
		}

		m.renamed[key] = target
	}

	// A misspelled --ignore would import the column that it was meant to keep out.
	present := keysOf(header)
	for _, column := range slices.Concat(renamed, opts.Only, opts.Ignored) {
		if header != nil && !present[table.Key(column)] {
			return nil, fmt.Errorf("%w: --column, --only or --ignore names the column %q, which the file does not "+
				"have", event.ErrInvalid, column)
		}
	}

	p, column, err := m.newPlan(header)
	if err != nil {
		return nil, fmt.Errorf("%w: column %.60q: %w", event.ErrInvalid, column, err)
	}

	m.plan.Store(p)
	return m, nil
}

func keysOf(names []string) map[string]bool {
	keys := map[string]bool{}
	for _, name := range names {
		keys[table.Key(name)] = true
	}

	return keys
}

// isUnnamed reports whether Options.Only leaves out the column with a table.Key.
func (m *Mapping) isUnnamed(key string) bool {
	return len(m.only) > 0 && !m.only[key] && !m.other[key] && m.renamed[key] == nil
}

// LeftOut returns the columns of a header that Options.Only leaves out, although a field has their name.
func (m *Mapping) LeftOut(header []string) []string {
	return slices.DeleteFunc(slices.Clone(header), func(column string) bool {
		return !m.isUnnamed(table.Key(column)) || findPath(m.message.Descriptor(), column) == nil
	})
}

// newPlan returns a plan, or the column that prevents one.
func (m *Mapping) newPlan(columns []string) (p *plan, culprit string, err error) {
	p = &plan{columns: columns}
	for _, column := range columns {
		key := table.Key(column)
		target := m.renamed[key]
		if target == nil {
			target = findPath(m.message.Descriptor(), column)
		}
		if m.isUnnamed(key) || m.ignored[key] || target == nil && m.other[key] {
			continue
		}
		if target == nil {
			return nil, column, fmt.Errorf("no field has this name; skip the column with --ignore or --only, "+
				"or name its field with --column; %s", describeFields(m.message.Descriptor()))
		}

		for _, earlier := range p.bindings {
			if earlier.path.overlaps(target) {
				return nil, column, fmt.Errorf("the column %.60q also fills the field %s; skip one with --ignore",
					earlier.column, target)
			}
		}

		p.bindings = append(p.bindings, binding{column, target, m.parserOf(target)})
	}

	return p, "", nil
}

func (m *Mapping) parserOf(target path) parser {
	field := target.field()
	parse, found := m.parsers.Load(field)
	if !found {
		parse = newParser(target.parentIn(m.message.New()), field, m.isJSONLines)
		m.parsers.Store(field, parse)
	}

	return parse.(parser)
}

// Read returns the message of a row, and records mistakes in the row. An empty cell leaves its field unset.
func (m *Mapping) Read(row *table.Row) proto.Message {
	message, p := m.message.New(), m.plan.Load()
	if m.isJSONLines && !slices.Equal(p.columns, row.Columns()) {
		changed, column, err := m.newPlan(row.Columns())
		if err != nil {
			row.Fail(column, "%v", err)
			return message.Interface()
		}

		p = changed
		m.plan.Store(p)
	}

	for _, b := range p.bindings {
		if row.Has(b.column) {
			b.fill(message, row)
		}
	}

	return message.Interface()
}

func (b binding) fill(message protoreflect.Message, row *table.Row) {
	for i, field := range b.path {
		if oneof := field.ContainingOneof(); oneof != nil {
			if set := message.WhichOneof(oneof); set != nil && set != field {
				row.Fail(b.column, "only one of the fields %s and %s can have a value", set.Name(), field.Name())
				return
			}
		}

		if i < len(b.path)-1 {
			message = message.Mutable(field).Message()
		} else if value := b.parse(row, b.column); value.IsValid() {
			message.Set(field, value)
		}
	}
}

// ColumnOf returns the column for the path of a field that violates a rule, such as "lines[0].total", or "". For JSON
// Lines, it looks at the members of the row that was read last.
func (m *Mapping) ColumnOf(fieldPath string) string {
	beforeIndex, _, _ := strings.Cut(fieldPath, "[")
	target := findPath(m.message.Descriptor(), beforeIndex)
	for _, b := range m.plan.Load().bindings {
		if target != nil && b.path.overlaps(target) {
			return b.column
		}
	}

	return ""
}
