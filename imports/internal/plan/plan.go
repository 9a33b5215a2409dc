// Package plan checks a whole file before anything is sent, and keeps the resulting commands in a temporary file. So
// the import sends exactly what was checked, and its memory does not grow with the file.
package plan

import (
	"bufio"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"iter"
	"math"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/imports/internal/table"
	"github.com/cqrsflow/cqrsflow/internal/base/spill"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
)

// Plan contains the commands of a file. It must be closed.
type Plan struct {
	IDs         IDs
	Tenant      string
	Independent bool
	// Rows and Commands are counts. ByType counts the commands of each type.
	Rows, Commands int
	ByType         map[string]int
	// Targets contains the aggregate type that handles each of these types.
	Targets map[string]*aggregates.Type

	entries *spill.File
}

// Entry contains the commands of the rows with one key.
type Entry struct {
	// ID is the result of IDs.OfRow.
	ID       string
	Places   []table.Place
	Commands []Command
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

// Entries returns the entries in the order of the file. It ends after an error.
func (p *Plan) Entries() iter.Seq2[*Entry, error] { return Decode[Entry](p.entries) }

// EntryID is the part of an Entry that EntryIDs decodes.
type EntryID struct{ ID string }

// EntryIDs is like Entries, but faster.
func (p *Plan) EntryIDs() iter.Seq2[*EntryID, error] { return Decode[EntryID](p.entries) }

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

// Close frees the temporary file.
func (p *Plan) Close() { p.entries.Discard() }
