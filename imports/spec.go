package imports

import (
	"io"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/imports/internal/groups"
	"github.com/cqrsflow/cqrsflow/imports/internal/table"
	"github.com/cqrsflow/cqrsflow/internal/base/hidden"
	"github.com/cqrsflow/cqrsflow/part"
)

// Spec specifies how the rows of a file become commands. Name, Columns, Key and Commands are required.
type Spec struct {
	// Name selects the import on the command line, such as "invoices". It must never change, because the IDs of the
	// commands depend on it.
	Name string
	// Columns are the columns that a file must have. The first line that has all of them is the header.
	Columns []string
	// Key returns what identifies a row in all files of this import, such as the number of an invoice. A repeated
	// import recognizes a row by its key alone. So do not use the row's position, or a value that may be corrected.
	//
	// Read a numeric key with [Row.Int], because a spreadsheet may turn 10248 into 10.248 or 10248.0. A hash of the key
	// stays in the log forever, so the key should not be personal data. A row that has changed since it took effect is
	// reported with the code row_changed. After the deduplication window, the import notices only another stream or
	// another type of command.
	Key func(row *Row) string
	// Grouped passes all rows with the same key to one call of Commands, at the position of the first of them. By
	// default, it is an error if two rows have the same key.
	//
	// The rows of a group need not be adjacent. So a second import can read a file of invoice lines with the article as
	// its key, to register each product once.
	Grouped bool
	// Independent declares that no row depends on what reactors do for an earlier row, so the import need not wait for
	// them between rows. The commands of one stream always keep the order of the file.
	//
	// An import never waits for other traffic or for subscribers, so the system can be live. Nor does it wait after a
	// row whose events no reactor handles. With --deadlines fire, it still waits whenever the time of the rows changes.
	Independent bool
	// Commands returns the commands for a row, or for a group of rows, in the order in which they must be decided. It
	// gets at least one row, and may return no commands. To report a wrong value with its column, call [Row.Fail].
	//
	// A refused command does not stop the later ones, not even those of the same row.
	Commands func(rows []*Row) ([]Command, error)
}

// Command is a command that a row causes.
type Command struct {
	// Stream receives the command. [Row.ID] makes an ID from any cell.
	Stream event.StreamID
	// Body is the command. Its type determines the aggregate type.
	Body proto.Message
	// Time is the effective time, at which the action happened. Zero means the time at which the command is decided.
	// To merge several files, or to fire deadlines between rows, all commands need times, which never decrease.
	Time time.Time
	// Metadata is copied to the command's events. Optional.
	Metadata event.Metadata
}

// Part adds an import to an application. If the Spec is invalid, the application fails to start with an error that
// wraps [event.ErrConfig].
func Part(spec Spec) (p part.Part) {
	hidden.Set[any](&p, spec)
	return p
}

// Read returns the commands of a file, as the subcommand reads it without flags, or the first error. It needs no
// server, and is meant for tests.
func (s Spec) Read(r io.Reader) ([]Command, error) {
	file, err := table.Open(r, table.Options{Columns: s.Columns})
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }() // the file is temporary

	converter := groups.Converter[*Row, []Command]{
		Wrap: func(row *table.Row) *Row { return (*Row)(row) }, Key: s.Key, Grouped: s.Grouped, Convert: s.Commands,
	}

	var all []Command
	for group, err := range converter.Read(file) {
		if err != nil {
			return nil, err
		}

		all = append(all, group.Result...)
	}

	return all, nil
}
