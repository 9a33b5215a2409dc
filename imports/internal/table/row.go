package table

import (
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/text/unicode/norm"

	"github.com/cqrsflow/cqrsflow/internal/base/spreadsheet"
)

// Row is a data row. Its accessors record the first mistake, which [Row.Err] returns, and return the zero value for
// the cell that has one. An empty cell is a mistake for all but Text. A column that the header lacks always is one.
//
// In JSON Lines, an absent member and null are empty cells, and total.amount also finds a member of the object total.
type Row struct {
	file   *File
	place  Place
	header *header
	cells  []string
	kinds  []jsontext.Kind // of the cells; nil for CSV
	err    error
	isKey  bool // whether AsKey is running
}

// cell is a value of a row. The zero value stands for an absent column.
type cell struct {
	column string // as the file spells it
	text   string
	kind   jsontext.Kind // '"' for CSV
}

func (c cell) exists() bool { return c.kind != 0 }

func (r *Row) cell(column string) cell {
	i, found := r.header.index(column)
	if !found && r.file != nil { // A nested object has no file.
		if fixed := r.file.opts.fixedCell(column); fixed.exists() {
			return fixed
		}
	}

	switch {
	case !found && r.kinds != nil:
		return r.nestedCell(column)
	case !found:
		return cell{}
	case r.kinds != nil:
		return cell{r.header.names[i], r.cells[i], r.kinds[i]}
	case i >= len(r.cells): // only while scanning, because Rows refuses such a row
		return cell{r.header.names[i], "", '"'}
	default:
		return cell{r.header.names[i], r.cells[i], '"'}
	}
}

// cleanCells removes what is not part of the values of a CSV row, and reports whether nothing remains.
func (r *Row) cleanCells() (isEmpty bool) {
	isEmpty = true
	for i, text := range r.cells {
		text = strings.TrimSpace(text)
		if r.header.reason >= 0 {
			text = spreadsheet.Unescape(text)
		}

		if slices.Contains(r.file.opts.Null, text) {
			text = ""
		}

		r.cells[i] = text
		isEmpty = isEmpty && (text == "" || i == r.header.reason)
	}

	return isEmpty
}

// Place returns the place of the row, for [File.RowAt].
func (r *Row) Place() Place { return r.place }

// Columns returns the names in the header or those of the row's members, and the fixed columns. The caller must not
// modify them.
func (r *Row) Columns() []string {
	if len(r.file.opts.Fixed) == 0 {
		return r.header.columns
	}

	return r.file.withFixed(r.header.columns)
}

// Has reports whether the column exists, and its cell is not empty.
func (r *Row) Has(column string) bool { return r.uniqueCell(column).text != "" }

// IsJSON reports whether a value of JSON Lines is a number, a boolean, an array or an object. Its Text is then JSON.
func (r *Row) IsJSON(column string) bool {
	c := r.cell(column)
	return c.text != "" && c.kind != '"'
}

// Text returns a cell. One of CSV has no surrounding spaces. It is a mistake if a spreadsheet or a wrong encoding has
// damaged the value.
func (r *Row) Text(column string) string {
	c := r.existingCell(column)
	if err := r.checkIntact(c); err != nil {
		r.Fail(column, "%.60q %v", c.text, err)
		return ""
	}
	if r.isKey {
		return norm.NFC.String(c.text)
	}

	return c.text
}

// ID is like Text, for a cell that names a stream. It returns Unicode's normal form C, so that the ID is the same
// whether Windows or macOS has encoded its accents. It is a mistake if the cell has a word for a missing value.
func (r *Row) ID(column string) string {
	text := r.Text(column)
	if slices.Contains(placeholders, text) && !r.file.opts.AsIs {
		r.Fail(column, "%q probably stands for a missing value; correct it, or use --as-is if it is an ID", text)
	}

	return norm.NFC.String(text)
}

// AsKey calls key, during which Text returns the normal form of ID. That must never change, or imported rows would take
// effect again.
func (r *Row) AsKey(key func() string) string {
	r.isKey = true
	defer func() { r.isKey = false }()
	return key()
}

// Int returns a whole number. It accepts 300.0, but not 300.00, which is probably money in the wrong unit.
func (r *Row) Int(column string) int64 {
	return read(r, column, func(c cell) (int64, error) {
		digits, err := r.integer(c)
		if err != nil {
			return 0, err
		}

		return inRange(strconv.ParseInt(digits, 10, 64))
	})
}

// Uint is like [Row.Int], for an unsigned number.
func (r *Row) Uint(column string) uint64 {
	return read(r, column, func(c cell) (uint64, error) {
		digits, err := r.integer(c)
		if err != nil {
			return 0, err
		}

		return inRange(strconv.ParseUint(digits, 10, 64))
	})
}

// Decimal returns a number exactly, with its decimal places, such as "-1234.50".
func (r *Row) Decimal(column string) string {
	return read(r, column, func(c cell) (string, error) {
		n, err := r.exactNumber(c)
		return n.String(), err
	})
}

// Fixed returns a number in a smaller unit: 2.55 with 2 places is 255. Further places must be zeros.
func (r *Row) Fixed(column string, places int) int64 {
	return read(r, column, func(c cell) (int64, error) {
		n, err := r.exactNumber(c)
		if err != nil {
			return 0, err
		}

		digits, isWhole := n.shifted(max(-maxDigits, min(places, maxDigits))).whole()
		if !isWhole {
			return 0, fmt.Errorf("has more than %d decimal places", places)
		}

		return inRange(strconv.ParseInt(digits, 10, 64))
	})
}

// Float returns a finite number.
func (r *Row) Float(column string) float64 {
	return read(r, column, func(c cell) (float64, error) {
		n, err := r.number(c)
		if err != nil {
			return 0, err
		}

		return inRange(strconv.ParseFloat(n.String(), 64))
	})
}

// Bool reads true and false, yes and no, 1 and 0, and what spreadsheets write for them in some other languages.
func (r *Row) Bool(column string) bool {
	return read(r, column, func(c cell) (bool, error) {
		switch strings.ToLower(c.text) {
		case "true", "t", "yes", "y", "1", "on", "wahr", "ja", "vrai", "oui", "verdadero", "sí", "si":
			return true, nil
		case "false", "f", "no", "n", "0", "off", "falsch", "nein", "faux", "non", "falso":
			return false, nil
		default:
			return false, errors.New("is neither true nor false")
		}
	})
}

// Time returns a date or a time, in the zone of the options. A plain date is the start of its day.
func (r *Row) Time(column string) time.Time { return read(r, column, r.time) }

// Fail records a mistake, unless the row has one already. The column may be empty.
func (r *Row) Fail(column, format string, args ...any) {
	if r.err != nil {
		return
	}
	if c := r.cell(column); c.exists() && column != "" {
		column = c.column
	}

	r.err = &Error{Line: r.place.Line, Column: column, Message: fmt.Sprintf(format, args...)}
}

// Err returns the first recorded mistake, which is an [*Error], or nil.
func (r *Row) Err() error { return r.err }

// uniqueCell is like cell, but records a mistake if several columns have the name.
func (r *Row) uniqueCell(column string) cell {
	if len(r.header.repeated) > 0 && r.header.repeated[Key(column)] {
		r.Fail(column, repeatedName)
	}

	return r.cell(column)
}

func (r *Row) existingCell(column string) cell {
	c := r.uniqueCell(column)
	if !c.exists() && r.kinds == nil && r.err == nil {
		r.Fail(column, "the file has no such column, only %s", list(r.Columns()))
	}

	return c
}

// read parses a cell that must not be empty. The errors of parse continue a sentence that begins with the value.
func read[T any](r *Row, column string, parse func(cell) (T, error)) (zero T) {
	c := r.existingCell(column)
	if c.text = strings.TrimSpace(c.text); c.text == "" {
		r.Fail(column, "the value is missing")
		return zero
	}

	value, err := parse(c)
	if err != nil {
		r.Fail(column, "%.60q %v", c.text, err)
		return zero
	}

	return value
}

// inRange rewords the error of package strconv for a number whose syntax is valid.
func inRange[T int64 | uint64 | float64](value T, err error) (T, error) {
	if err != nil {
		return 0, errors.New("is out of range")
	}

	return value, nil
}
