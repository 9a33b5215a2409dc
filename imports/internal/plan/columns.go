package plan

import (
	"regexp"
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
	// Stream, Key and Time name columns. The default of Key is Stream, and Time is optional.
	Stream, Time string
	Key          []string
	// Ignored and Renamed are those of fields.Options.
	Ignored []string
	Renamed map[string]string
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
	options := fields.Options{Other: slices.Concat(c.Required(), c.Ignored), Ignored: c.Ignored, Renamed: c.Renamed}
	mapping, err := fields.New(c.Command, header, options)
	if err != nil {
		return err
	}

	// The order of the flags must not matter, because another key would make each row take effect again.
	key := slices.SortedFunc(slices.Values(c.Key), func(a, b string) int {
		return strings.Compare(table.Key(a), table.Key(b))
	})
	if len(key) == 0 {
		key = []string{c.Stream}
	}

	cfg.ColumnOf = mapping.ColumnOf
	cfg.Spec.Key = func(row *imports.Row) string {
		parts := make([]string, len(key))
		for i, column := range key {
			parts[i] = c.keyPart((*table.Row)(row), column, mapping)
		}

		return strings.Join(parts, "\x00")
	}
	cfg.Spec.Commands = func(rows []*imports.Row) ([]imports.Command, error) {
		return []imports.Command{c.commandOf((*table.Row)(rows[0]), mapping)}, nil
	}
	return nil
}

// keyPart returns the value of a key's column. A number or a time has one form, however the file spells it.
func (c Columns) keyPart(row *table.Row, column string, mapping *fields.Mapping) string {
	text := identifier(row, column)
	switch name := table.Key(column); {
	case name == table.Key(c.Stream):
		return text
	case name == table.Key(c.Time):
		return row.Time(column).UTC().Format(time.RFC3339Nano)
	default:
		return mapping.Canonical(row, column)
	}
}

func (c Columns) commandOf(row *table.Row, mapping *fields.Mapping) imports.Command {
	command := imports.Command{Stream: event.StreamIDOf(identifier(row, c.Stream)), Body: mapping.Read(row)}
	if err := event.CheckStreamID(command.Stream); err != nil {
		row.Fail(c.Stream, "%v", err)
	}
	if c.Time != "" {
		command.Time = row.Time(c.Time)
	}

	return command
}

// rounded matches what a spreadsheet makes of a long number, such as a barcode.
var rounded = regexp.MustCompile(`^\d([.,]\d+)?E\+\d\d$`)

// identifier returns the text of a cell that identifies a row or a stream.
func identifier(row *table.Row, column string) string {
	text := strings.TrimSpace(row.Text(column))
	switch {
	case text == "":
		row.Fail(column, "it is empty, but identifies the row or its stream")
	case strings.Contains(text, "E+") && rounded.MatchString(text):
		row.Fail(column, "%q is a number that a spreadsheet has rounded; export the column as text", text)
	}

	return text
}
