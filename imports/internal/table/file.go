package table

import (
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/spill"
)

// Place locates a row.
type Place struct {
	Offset, Length int64 // in the temporary copy
	Line           int64 // the row's first line in the file, from 1
	Number         int64 // counts the data rows, from 1
}

// File is an open table. It is safe for concurrent use, but each of its rows is not.
type File struct {
	text   *spill.File
	size   int64
	opts   Options
	stated style // what the options say
	layout dateLayout

	separator rune    // that of CSV, or whitespace, or jsonLines
	header    *header // nil for JSON Lines
	start     Place   // where the rows begin
	skipped   []SkippedLine
	accented  string   // the first value that is not ASCII
	remarks   sync.Map // a set of remark

	readers   sync.Pool // for RowAt
	evidence  sync.Map  // from the Key of a column to a func() (evidence, error)
	shape     func() (shape, error)
	notedZone func() (*time.Location, error)
}

// Open reads r, which may be compressed with gzip, to its end. The copy that it makes has no name in the file system,
// because it may contain personal data.
func Open(r io.Reader, opts Options) (*File, error) {
	stated, err := opts.style()
	if err != nil {
		return nil, err
	}

	layout, err := parseLayout(opts.DateLayout)
	if err != nil {
		return nil, err
	}

	text, err := spill.NewFile("cqrsflow-import-*")
	if err != nil {
		return nil, temporaryFileError(err)
	}

	f := &File{text: text, opts: opts, stated: stated, layout: layout}
	f.readers.New = func() any { return f.newReader(f.separator) }
	f.shape = sync.OnceValues(f.scanShape)
	f.notedZone = sync.OnceValues(f.scanZone)
	if err := f.load(r); err != nil {
		text.Discard()
		return nil, err
	}

	return f, nil
}

func (f *File) load(r io.Reader) (err error) {
	var sample accentFinder
	if f.size, err = copyText(io.MultiWriter(f.text, &sample), r, f.opts.Encoding); err != nil {
		return err
	}
	if f.accented, err = sample.valueIn(f.text); err != nil {
		return err
	}

	return f.findFormat()
}

// Close frees the temporary copy.
func (f *File) Close() error {
	f.text.Discard()
	return nil
}

// Columns returns the names in the header, as they are spelled, and the fixed columns. It returns nil for JSON Lines.
func (f *File) Columns() []string {
	if f.header == nil {
		return nil
	}

	return f.withFixed(f.header.columns)
}

func (f *File) withFixed(columns []string) []string {
	return slices.Concat(columns, slices.Sorted(maps.Keys(f.opts.Fixed)))
}

// Rows returns the data rows in order. A row may be kept. In place of a malformed row, it yields nil and an [*Error],
// and continues if it can find the next row. Any other error ends the sequence.
func (f *File) Rows() iter.Seq2[*Row, error] {
	return func(yield func(*Row, error) bool) {
		emit := func(row *Row, err error, isLast bool) bool {
			if err == nil {
				if err = f.checkShape(row, isLast); err != nil {
					row = nil
				}
			}

			return yield(row, err) && (err == nil || isMistake(err))
		}

		// Each row is held back until the next one has been read, because the last one is checked for totals.
		var held *Row
		var heldErr error
		for row, err := range f.uncheckedRows() {
			if (held != nil || heldErr != nil) && !emit(held, heldErr, false) {
				return
			}

			held, heldErr = row, err
		}

		if held != nil || heldErr != nil {
			emit(held, heldErr, true)
		}
	}
}

// RowAt reads a row of [File.Rows] again.
func (f *File) RowAt(place Place) (*Row, error) {
	reader := f.readers.Get().(*reader)
	defer f.readers.Put(reader)

	reader.seek(place, place.Offset+place.Length)
	row, err := reader.row()
	if errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("%w: no row is at offset %d", event.ErrInvalid, place.Offset)
	}

	return row, err
}

// uncheckedRows is like Rows, but does not compare the rows with the header.
func (f *File) uncheckedRows() iter.Seq2[*Row, error] {
	return func(yield func(*Row, error) bool) {
		reader := f.newReader(f.separator)
		reader.seek(f.start, f.size)
		for {
			row, err := reader.row()
			if errors.Is(err, io.EOF) || !yield(row, err) || err != nil && !isMistake(err) {
				return
			}
		}
	}
}

// scan visits the readable rows, until visit returns false. It skips the others, which Rows reports.
func (f *File) scan(visit func(*Row) bool) error {
	for row, err := range f.uncheckedRows() {
		if err != nil && !isMistake(err) {
			return err
		}
		if err == nil && !visit(row) {
			break
		}
	}

	return nil
}

func isMistake(err error) bool { return errors.Is(err, event.ErrMalformed) }
