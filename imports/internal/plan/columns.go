package plan

import (
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/imports"
	"github.com/cqrsflow/cqrsflow/imports/internal/fields"
	"github.com/cqrsflow/cqrsflow/imports/internal/table"
)

// Columns describes an import without code, in which the columns of a row become the fields of one command.
type Columns struct {
	Command protoreflect.MessageType
	// Stream, Key and Time name columns. Without Time, all rows have FixedTime.
	Stream, Time string
	Key          []string
	FixedTime    time.Time
	IDs          IDFormat
	// Only, Ignored and Renamed are those of fields.Options.
	Only, Ignored []string
	Renamed       map[string]string
}

// Required returns the columns that a file must have.
func (c Columns) Required() []string {
	required := append([]string{c.Stream}, c.Key...)
	if c.Time != "" {
		required = append(required, c.Time)
	}

	return required
}

// Configure sets ColumnOf and the functions of the Spec, for a file with a header.
func (c Columns) Configure(cfg *Config, header []string) error {
	mapping, err := fields.New(c.Command, header, fields.Options{
		Other: slices.Concat(c.Required(), c.Ignored), Only: c.Only, Ignored: c.Ignored, Renamed: c.Renamed,
	})
	if err != nil {
		return err
	}

	// The order of the flags must not matter, because another key would make each row take effect again.
	key := slices.SortedFunc(slices.Values(c.Key), table.CompareNames)
	readers := make([]func(*table.Row) string, len(key))
	for i, column := range key {
		readers[i] = c.keyReader(column, mapping)
	}

	cfg.ColumnOf = mapping.ColumnOf
	cfg.LeftOut = mapping.LeftOut(header)
	cfg.Spec.Key = func(row *imports.Row) string {
		parts := make([]string, len(key))
		isEmpty := true
		for i, read := range readers {
			if strings.TrimSpace(row.Text(key[i])) != "" {
				parts[i] = read((*table.Row)(row))
				isEmpty = false
			}
		}

		if isEmpty {
			row.Fail(key[0], "it is empty, but identifies the row")
		}

		return strings.Join(parts, "\x00")
	}
	cfg.Spec.Commands = func(rows []*imports.Row) ([]imports.Command, error) {
		return []imports.Command{c.commandOf((*table.Row)(rows[0]), mapping)}, nil
	}
	return nil
}

// keyReader returns the function that reads a column of the key.
func (c Columns) keyReader(column string, mapping *fields.Mapping) func(*table.Row) string {
	canonical := mapping.Canonical(column)
	switch name := table.Key(column); {
	case name == table.Key(c.Time):
		return func(row *table.Row) string { return fields.CanonicalTime(row, column) }
	case name == table.Key(c.Stream) || canonical == nil:
		return func(row *table.Row) string { return c.IDs.read(row, column, row.Text(column)) }
	default:
		return canonical
	}
}

func (c Columns) commandOf(row *table.Row, mapping *fields.Mapping) imports.Command {
	stream := event.StreamIDOf(c.IDs.read(row, c.Stream, row.ID(c.Stream)))
	if stream == "" {
		row.Fail(c.Stream, "it is empty, but identifies the stream")
	}

	command := imports.Command{Stream: stream, Body: mapping.Read(row), Time: c.FixedTime}
	if err := event.CheckStreamID(command.Stream); err != nil {
		row.Fail(c.Stream, "%v", err)
	}
	if c.Time != "" {
		command.Time = row.Time(c.Time)
	}

	return command
}
