package table

import (
	"bufio"
	"encoding/csv"
	"encoding/json/jsontext"
	"io"
	"strings"

	"github.com/cqrsflow/cqrsflow/internal/base/spreadsheet"
)

// Writer writes refused rows in the format of their file, with the further column import_error. [Open] ignores that
// column, and reads the rows as it has read them in the original.
type Writer struct {
	out *bufio.Writer // keeps its first error, so only the last call needs to be checked
	csv *csv.Writer   // nil for JSON Lines
}

// NewWriter returns a writer of UTF-8. Columns that whitespace separates are written with tabs, because a reason has
// spaces. Call [Writer.Flush] at the end.
func (f *File) NewWriter(w io.Writer) *Writer {
	writer := &Writer{out: bufio.NewWriter(w)}
	// The mark also overrides the encoding, if that is named again.
	if f.header != nil || f.opts.Encoding != nil {
		_, _ = writer.out.WriteString(spreadsheet.ByteOrderMark)
	}
	if f.header == nil {
		return writer
	}

	writer.csv = csv.NewWriter(writer.out)
	writer.csv.Comma, writer.csv.UseCRLF = f.separator, true
	if f.separator == whitespace {
		writer.csv.Comma = '\t'
	}

	_ = writer.writeCells(f.header, f.header.names, reasonColumn)
	return writer
}

// Write adds a row of the file. The reason replaces the one that the row may have.
func (w *Writer) Write(row *Row, reason string) error {
	reason, err := row.withNotes(reason)
	switch {
	case err != nil:
		return err
	case w.csv == nil:
		return w.writeObject(row, reason)
	default:
		return w.writeCells(row.header, row.cells, reason)
	}
}

// Flush writes what is buffered, and returns the first error of writing.
func (w *Writer) Flush() error {
	if w.csv != nil {
		w.csv.Flush()
	}

	return w.out.Flush()
}

func (w *Writer) writeCells(h *header, cells []string, reason string) error {
	record := make([]string, 0, h.width+1)
	for i, text := range cells[:min(len(cells), h.width)] {
		if i != h.reason {
			record = append(record, spreadsheet.EscapeCell(text, len(record) == 0, isNumber))
		}
	}

	return w.csv.Write(append(record, spreadsheet.Escape(strings.TrimSpace(reason))))
}

func (w *Writer) writeObject(row *Row, reason string) error {
	line := []byte{'{'}
	for i, text := range row.cells {
		if i == row.header.reason {
			continue
		}

		line = append(appendString(line, row.header.names[i]), ':')
		switch row.kinds[i] {
		case '"':
			line = appendString(line, text)
		case 'n':
			line = append(line, "null"...)
		default:
			line = append(line, text...)
		}

		line = append(line, ',')
	}

	line = append(appendString(line, reasonColumn), ':')
	_, err := w.out.Write(append(appendString(line, reason), "}\n"...))
	return err
}

func appendString(json []byte, text string) []byte {
	json, _ = jsontext.AppendQuote(json, text) // It fails only for invalid UTF-8.
	return json
}
