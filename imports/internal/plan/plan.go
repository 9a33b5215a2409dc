// Package plan checks whole files before anything is sent, and keeps the resulting commands in temporary files. So the
// import sends exactly what was checked, and its memory does not grow with the files.
package plan

import (
	"bufio"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"iter"
	"math"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/imports/internal/table"
	"github.com/cqrsflow/cqrsflow/internal/base/spill"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/causation"
)

// Plan contains the commands of all files of an import.
type Plan struct {
	Tenant string
	Files  []*File
	Totals
}

// Totals summarizes the commands of one or more files.
type Totals struct {
	// Rows and Commands are counts. ByType counts the commands of each type.
	Rows, Commands int
	ByType         map[string]int
	// Targets contains the aggregate type that handles each of these types.
	Targets map[string]*aggregates.Type
	// Earliest and Latest are the limits of the effective times. They are zero if there are none.
	Earliest, Latest time.Time
}

func (t *Totals) include(effective time.Time) {
	if t.Earliest.IsZero() || (!effective.IsZero() && effective.Before(t.Earliest)) {
		t.Earliest = effective
	}
	if effective.After(t.Latest) {
		t.Latest = effective
	}
}

func newTotals() Totals {
	return Totals{ByType: map[string]int{}, Targets: map[string]*aggregates.Type{}}
}

// New returns a plan without files. It must be closed.
func New(tenant string) *Plan { return &Plan{Tenant: tenant, Totals: newTotals()} }

// File contains the commands of a file.
type File struct {
	Source
	Totals
	// Name is that of the import, from which the IDs are derived.
	Name        string
	IDs         IDs
	Independent bool
	// Digits describes the keys, and StreamDigits the IDs of the streams that are numbers, by aggregate type.
	Digits       Digits
	StreamDigits map[string]*Digits

	entries *spill.File
}

// Source says where the rows of a File come from.
type Source struct {
	Path string
	// Flags is jobs.Import.Flags.
	Flags []string
	// Command is the type of all commands of an import without code. IsRenamed is true if the import's name has an
	// earlier name of that type.
	Command   string
	IsRenamed bool
	// LeftOut contains the columns that --only leaves out, although a field has their name.
	LeftOut []string
}

// Entry contains the commands of the rows with one key.
type Entry struct {
	// ID is the result of IDs.OfRow for the Key.
	ID, Key  string
	Places   []table.Place
	Commands []Command

	file *File
}

// Command is an encoded command.
type Command struct {
	ID, Type string
	Stream   event.StreamID
	Time     time.Time
	Metadata event.Metadata
	Body     []byte
}

// Line returns the line of the entry's first row.
func (e *Entry) Line() int64 { return e.Places[0].Line }

// File returns the file of an entry of Plan.Entries.
func (e *Entry) File() *File { return e.file }

// Place names the line and the file of such an entry.
func (e *Entry) Place() string { return fmt.Sprintf("line %d of %s", e.Line(), e.file.Path) }

// Time returns the effective time of the first command, or zero.
func (e *Entry) Time() time.Time {
	if len(e.Commands) == 0 {
		return time.Time{}
	}

	return e.Commands[0].Time
}

// Size estimates the bytes of memory that the entry needs while its commands are sent.
func (e *Entry) Size() int64 {
	const placeBytes, commandBytes = 32, 1500
	size := placeBytes * len(e.Places)
	for _, command := range e.Commands {
		size += commandBytes + len(command.Body)
	}

	return int64(size)
}

// Address returns the address of a command's stream.
func (p *Plan) Address(command *Command) event.Address {
	return p.Targets[command.Type].At(p.Tenant, command.Stream)
}

// IsIndependent reports whether all files are.
func (p *Plan) IsIndependent() bool {
	return !slices.ContainsFunc(p.Files, func(file *File) bool { return !file.Independent })
}

// Aggregate returns the one of the Targets that has a name.
func (p *Plan) Aggregate(name string) *aggregates.Type {
	for _, target := range p.Targets {
		if target.Name == name {
			return target
		}
	}

	return nil
}

// RowOf returns the ID of the row if a command ID or a correlation ID belongs to one of the files.
func (p *Plan) RowOf(id string) (row string, isOwn bool) {
	for _, file := range p.Files {
		if row, isOwn := file.IDs.RowOf(id); isOwn {
			return row, true
		}
	}

	return "", false
}

// DeadlineRow returns the ID that begins the correlation IDs of the deadlines which the import fires. So their sagas
// count as those of a row.
func (p *Plan) DeadlineRow() string {
	return p.Files[0].IDs.Prefix() + "." + causation.ImportedDeadlineRow
}

// Decode returns the values that a gob.Encoder has written to a temporary file. It ends after an error.
func Decode[T any](file *spill.File) iter.Seq2[*T, error] {
	return func(yield func(*T, error) bool) {
		decoder := gob.NewDecoder(bufio.NewReader(io.NewSectionReader(file, 0, math.MaxInt64)))
		for {
			value := new(T)
			err := decoder.Decode(value)
			if errors.Is(err, io.EOF) {
				return
			}
			if err != nil {
				yield(nil, fmt.Errorf("read a temporary file: %w", err))
				return
			}
			if !yield(value, nil) {
				return
			}
		}
	}
}

// Close frees the temporary files.
func (p *Plan) Close() {
	for _, file := range p.Files {
		file.entries.Discard()
	}
}
