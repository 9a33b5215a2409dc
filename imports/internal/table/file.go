package table

import (
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"sync"
	"time"

	"golang.org/x/text/encoding"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/spill"
)

// DateOrder says whether 01/02/2024 begins with the day or with the month.
type DateOrder string

// The orders of dates. With the empty order, the values of each column decide.
const (
	DayFirst   DateOrder = "dmy"
	MonthFirst DateOrder = "mdy"
)

// Options describe a file.
type Options struct {
	Columns   []string          // the columns that the file must have; at least one
	Encoding  encoding.Encoding // nil means UTF-8
	Decimal   rune              // '.' or ','; with 0, the values of each column decide
	DateOrder DateOrder
	Null      []string // cells of CSV that stand for no value, such as NULL
	// Zone is that of plain dates, and of times without an offset. nil means UTC, except that a file of refused rows
	// keeps the zone of its original.
	Zone *time.Location
}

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

	separator rune    // that of CSV, or whitespace, or jsonLines
	header    *header // nil for JSON Lines
	start     Place   // where the rows begin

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

	text, err := spill.NewFile("cqrsflow-import-*")
	if err != nil {
		return nil, temporaryFileError(err)
	}

	f := &File{text: text, opts: opts, stated: stated}
	f.readers.New = func() any { return f.newReader(f.separator) }
	f.shape = sync.OnceValues(f.scanShape)
	f.notedZone = sync.OnceValues(f.scanZone)
	if f.size, err = copyText(text, r, opts.Encoding); err == nil {
		err = f.findFormat()
	}
	if err != nil {
		text.Discard()
		return nil, err
	}

	return f, nil
}

func (o Options) style() (style, error) {
	mark, isMark := map[rune]style{0: 0, '.': decimalPoint, ',': decimalComma}[o.Decimal]
	order, isOrder := map[DateOrder]style{"": 0, DayFirst: dayFirst, MonthFirst: monthFirst}[o.DateOrder]
	switch {
	case len(o.Columns) == 0:
		return 0, fmt.Errorf("%w: at least one column must be named, to find the header", event.ErrInvalid)
	case !isMark:
		return 0, fmt.Errorf("%w: the decimal mark %q is neither a point nor a comma", event.ErrInvalid, o.Decimal)
	case !isOrder:
		return 0, fmt.Errorf("%w: the date order %q is neither dmy nor mdy", event.ErrInvalid, o.DateOrder)
	}

	return mark | order, nil
}

// Close frees the temporary copy.
func (f *File) Close() error {
	f.text.Discard()
	return nil
}

// Columns returns the names in the header, as they are spelled. It returns nil for JSON Lines.
func (f *File) Columns() []string {
	if f.header == nil {
		return nil
	}

	return slices.Clone(f.header.columns)
}

// Rows returns the data rows in order. A row may be kept. In place of a malformed row, it yields nil and an [*Error],
// and continues if it can find the next row. Any other error ends the sequence.
func (f *File) Rows() iter.Seq2[*Row, error] {
	return func(yield func(*Row, error) bool) {
		for row, err := range f.uncheckedRows() {
			if err == nil {
				if err = f.checkShape(row); err != nil {
					row = nil
				}
			}
			if !yield(row, err) || err != nil && !isMistake(err) {
				return
			}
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
