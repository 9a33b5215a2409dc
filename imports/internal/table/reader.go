package table

import (
	"bufio"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"strings"
)

// maxRowBytes limits the memory that a row takes, also if an unclosed quote makes the rest of the file one cell.
const maxRowBytes = 4 << 20

var errTooLong = errors.New("the row is longer than 4 MiB; check that each quote is closed")

// window reads a part of a file, and fails with errTooLong at a limit that moves with each row.
type window struct {
	file               io.ReaderAt
	offset, limit, end int64
}

func (w *window) Read(p []byte) (int, error) {
	switch {
	case w.offset >= w.end:
		return 0, io.EOF
	case w.offset >= w.limit:
		return 0, errTooLong
	}

	n, err := w.file.ReadAt(p[:min(int64(len(p)), w.end-w.offset, w.limit-w.offset)], w.offset)
	w.offset += int64(n)
	return n, err
}

// reader splits a part of the text into rows.
type reader struct {
	file      *File
	separator rune
	window    window
	buffer    *bufio.Reader
	csv       *csv.Reader // reads from buffer without buffering again, so buffer knows its position
	objects   objectParser
	next      Place // of the next row, without a Length
}

func (f *File) newReader(separator rune) *reader {
	r := &reader{file: f, separator: separator}
	r.buffer = bufio.NewReaderSize(&r.window, bufferBytes)
	r.csv = newCSVReader(r.buffer, separator)
	return r
}

func newCSVReader(text io.Reader, separator rune) *csv.Reader {
	r := csv.NewReader(text)
	r.Comma, r.FieldsPerRecord = separator, -1
	r.TrimLeadingSpace = separator != '\t' // It would also remove the tabs after empty cells.
	return r
}

func (r *reader) seek(start Place, end int64) {
	r.next = start
	r.window = window{file: r.file.text, offset: start.Offset, end: end}
	r.buffer.Reset(&r.window)
}

// row returns the next row that is not empty, or io.EOF.
func (r *reader) row() (*Row, error) {
	for {
		cells, place, err := r.record()
		if err != nil {
			r.next.Number++
			return nil, r.explain(err, place)
		}

		row := &Row{file: r.file, place: place, header: r.file.header, cells: cells}
		if r.separator == jsonLines {
			if strings.TrimSpace(cells[0]) == "" {
				continue
			}

			r.next.Number++
			if err := r.objects.parse(cells[0], row); err != nil {
				return nil, err
			}

			return row, nil
		}

		if isEmpty := row.cleanCells(); !isEmpty {
			r.next.Number++
			return row, nil
		}
	}
}

// record returns the cells of the next line, or lines if a cell has line breaks. A line of JSON is one cell.
func (r *reader) record() (cells []string, place Place, err error) {
	if err := r.skipEmptyLines(); err != nil {
		return nil, r.next, err
	}

	place = r.next
	lines := 1
	switch r.separator {
	case jsonLines, whitespace:
		var line string
		line, err = r.buffer.ReadString('\n')
		if r.separator == jsonLines {
			cells = []string{line}
		} else {
			cells = strings.Fields(line)
		}
	default:
		cells, lines, err = r.csvRecord()
	}

	r.next.Offset = r.window.offset - int64(r.buffer.Buffered())
	r.next.Line += int64(lines)
	place.Length = r.next.Offset - place.Offset
	switch {
	case errors.Is(err, csv.ErrBareQuote):
		cells, err = r.withBareQuotes(place)
	case errors.Is(err, errTooLong):
		r.seek(r.next, r.next.Offset) // The start of the next row is unknown.
	}

	return cells, place, err
}

// skipEmptyLines does what package csv would do without telling, so that a Place begins at its row.
func (r *reader) skipEmptyLines() error {
	for {
		r.window.limit = r.next.Offset + maxRowBytes + int64(len("\n"))
		first, err := r.buffer.Peek(1)
		if err != nil || first[0] != '\n' {
			return err
		}

		_, _ = r.buffer.Discard(1) // The byte is in the buffer.
		r.next.Offset++
		r.next.Line++
	}
}

func (r *reader) csvRecord() (cells []string, lines int, err error) {
	cells, err = r.csv.Read()
	if err == nil {
		last := len(cells) - 1
		from, _ := r.csv.FieldPos(0)
		to, _ := r.csv.FieldPos(last)
		return cells, 1 + to - from + strings.Count(cells[last], "\n"), nil
	}

	invalid, ok := errors.AsType[*csv.ParseError](err)
	if !ok {
		return nil, 1, err
	}
	if r.window.offset == r.window.limit && r.buffer.Buffered() == 0 && r.window.offset < r.window.end {
		return nil, 1, errTooLong // The mistake is in a line that the limit has cut off.
	}

	return nil, 1 + invalid.Line - invalid.StartLine, err
}

// withBareQuotes reads a row again that has a quote inside an unquoted cell, such as 5" nails. LazyQuotes is not used
// for the whole file, because an unclosed quote would then silently swallow the following rows.
func (r *reader) withBareQuotes(place Place) ([]string, error) {
	lazy := newCSVReader(io.NewSectionReader(r.file.text, place.Offset, place.Length), r.separator)
	lazy.LazyQuotes = true
	cells, err := lazy.Read()
	if err == nil && strings.HasSuffix(cells[len(cells)-1], "\n") {
		return nil, csv.ErrQuote
	}

	return cells, err
}

// explain turns an error of record into an *Error, if the file is to blame.
func (r *reader) explain(err error, place Place) error {
	switch {
	case errors.Is(err, io.EOF):
		return err
	case errors.Is(err, errTooLong):
		return errorAt(place.Line, "%v", err)
	case errors.Is(err, csv.ErrQuote):
		return errorAt(place.Line, `a quoted cell is not closed, or has a quote that is not doubled ("")`)
	default:
		return fmt.Errorf("read the temporary copy of the file: %w", err)
	}
}
