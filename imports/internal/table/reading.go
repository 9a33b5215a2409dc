package table

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf8"
)

// Reading says how a file has been read, so that a person can notice a mistake that the program cannot.
type Reading struct {
	// Format is such as "CSV with commas".
	Format string `json:"format"`
	// HeaderLine is 0 if the file has no header.
	HeaderLine int64 `json:"headerLine"`
	// Skipped contains the first lines above the table that have text.
	Skipped []SkippedLine `json:"skipped"`
	// Accented is the first value that is not ASCII, which shows whether the encoding is right.
	Accented string `json:"accented,omitempty"`
	// Remarks describe the choices between two ways to read a value, and the columns that have no name.
	Remarks []string `json:"remarks"`
}

// SkippedLine is a line above the table. Its text may be shortened.
type SkippedLine struct {
	Line int64  `json:"line"`
	Text string `json:"text"`
}

// remark is a column with the convention that its values have been read in, a zone, or an unnamed column.
type remark struct {
	column     string
	convention style
	zone       string
	unnamed    int // counted from 1
}

func (r remark) String() string {
	switch {
	case r.zone != "":
		return "Dates and times without an offset are in " + r.zone
	case r.unnamed > 0:
		return fmt.Sprintf("Column %d has no name, and was not read", r.unnamed)
	default:
		return fmt.Sprintf("The column %.60q was read as: %s", r.column, styleNames[r.convention])
	}
}

func (f *File) remark(r remark) {
	if _, isKnown := f.remarks.Load(r); !isKnown {
		f.remarks.Store(r, true)
	}
}

var formatNames = map[rune]string{
	',': "CSV with commas", ';': "CSV with semicolons", '\t': "CSV with tabs", '|': "CSV with vertical bars",
	whitespace: "columns between spaces", jsonLines: "JSON Lines",
}

// Reading describes the file, and the values that have been read so far.
func (f *File) Reading() Reading {
	reading := Reading{
		Format: formatNames[f.separator], Accented: f.accented,
		Skipped: append([]SkippedLine{}, f.skipped...), Remarks: []string{},
	}
	if f.opts.sheet != "" {
		reading.Format = fmt.Sprintf("the sheet %q", f.opts.sheet)
		reading.Accented = "" // A workbook states its encoding.
	}
	if f.header != nil {
		reading.HeaderLine = f.header.line
	}

	for r := range f.remarks.Range {
		reading.Remarks = append(reading.Remarks, r.(remark).String())
	}

	slices.Sort(reading.Remarks)
	return reading
}

// accentFinder finds the first byte that is not ASCII in what is written to it.
type accentFinder struct {
	offset  int64
	isFound bool
}

func (a *accentFinder) Write(p []byte) (int, error) {
	if a.isFound {
		return len(p), nil
	}

	if i := slices.IndexFunc(p, func(b byte) bool { return b >= utf8.RuneSelf }); i >= 0 {
		a.offset += int64(i)
		a.isFound = true
	} else {
		a.offset += int64(len(p))
	}

	return len(p), nil
}

// valueIn returns the text around that byte, up to the nearest separators, or "".
func (a *accentFinder) valueIn(text io.ReaderAt) (string, error) {
	const reach, ends = 30, csvSeparators + "\"\n"
	if !a.isFound {
		return "", nil
	}

	before := min(a.offset, reach)
	around := make([]byte, before+reach)
	n, err := text.ReadAt(around, a.offset-before)
	if err != nil && !errors.Is(err, io.EOF) {
		return "", temporaryFileError(err)
	}

	value := around[bytes.LastIndexAny(around[:before], ends)+1 : n]
	if end := bytes.IndexAny(value, ends); end >= 0 {
		value = value[:end]
	}

	return strings.ToValidUTF8(string(value), ""), nil // The last character may be incomplete.
}
