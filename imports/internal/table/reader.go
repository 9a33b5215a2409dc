package table

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode"
)

// maxRowBytes limits the memory that a row takes, also if an unclosed quote makes the rest of the file one cell.
const maxRowBytes = 4 << 20

var (
	errTooLong = errors.New("the row is longer than 4 MiB; check that each quote is closed")
	errQuote   = errors.New(`a quoted cell is not closed, or has a quote that is not doubled ("")`)
)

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
	objects   objectParser
	width     int   // the number of cells in the previous row, to allocate them at once
	next      Place // of the next row, without a Length
}

func (f *File) newReader(separator rune) *reader {
	r := &reader{file: f, separator: separator}
	r.buffer = bufio.NewReaderSize(&r.window, bufferBytes)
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
	if errors.Is(err, errTooLong) {
		r.seek(r.next, r.next.Offset) // The start of the next row is unknown.
	}

	return cells, place, err
}

// skipEmptyLines makes a Place begin at its row.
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

// csvRecord differs from package csv in that it allows blanks around a quoted cell, and quotes inside an unquoted one,
// such as 5" nails. LazyQuotes allows both, but lets an unclosed quote swallow the following rows silently.
func (r *reader) csvRecord() (cells []string, lines int, err error) {
	rest, err := r.buffer.ReadString('\n')
	if err != nil {
		return nil, 1, err
	}

	cells = make([]string, 0, r.width)
	lines = 1
	for {
		var text string
		text, rest, err = r.csvCell(rest)
		lines += strings.Count(text, "\n")
		if err != nil {
			return nil, lines - 1, err // The text of an unclosed cell includes the end of its last line.
		}

		cells = append(cells, text)
		switch rune(rest[0]) {
		case '\n':
			r.width = len(cells)
			return cells, lines, nil
		case r.separator:
			rest = rest[1:]
		default:
			return nil, lines, errQuote
		}
	}
}

// csvCell returns the cell at the start of a line, and what follows it. That is at least the end of the line.
func (r *reader) csvCell(line string) (text, rest string, err error) {
	line = strings.TrimLeftFunc(line, r.isBlank)
	if line[0] == '"' {
		text, rest, err = r.quotedCell(line[1:])
		return text, strings.TrimLeftFunc(rest, r.isBlank), err
	}

	end := strings.IndexByte(line, byte(r.separator))
	if end < 0 {
		end = len(line) - len("\n")
	}

	return line[:end], line[end:], nil
}

func (r *reader) isBlank(c rune) bool { return c != r.separator && c != '\n' && unicode.IsSpace(c) }

// quotedCell takes what follows an opening quote in its line. It returns the cell, and what follows the closing quote.
// With an error, it returns the text that it has read.
func (r *reader) quotedCell(line string) (text, rest string, err error) {
	var cell strings.Builder
	for {
		before, after, hasQuote := strings.Cut(line, `"`)
		switch {
		case !hasQuote:
			cell.WriteString(before)
			line, err = r.buffer.ReadString('\n')
			if errors.Is(err, io.EOF) {
				err = errQuote
			}
			if err != nil {
				return cell.String(), "", err
			}
		case after[0] == '"': // A doubled quote stands for one.
			cell.WriteString(before)
			cell.WriteByte('"')
			line = after[1:]
		default:
			return cell.String() + before, after, nil
		}
	}
}

// explain turns an error of record into an *Error, if the file is to blame.
func (r *reader) explain(err error, place Place) error {
	switch {
	case errors.Is(err, io.EOF):
		return err
	case errors.Is(err, errTooLong), errors.Is(err, errQuote):
		return errorAt(place.Line, "%v", err)
	default:
		return fmt.Errorf("read the temporary copy of the file: %w", err)
	}
}
