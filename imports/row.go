package imports

import (
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/imports/internal/table"
)

// Row is a row of a CSV file, or an object of a JSON Lines file. The names of columns match regardless of letter case,
// spaces, hyphens and underscores.
//
// Its methods accept the spellings of numbers and times that people and spreadsheets use. If a cell has no such value,
// they return the zero value, and record an error with the line and the column. The import then sends nothing, so the
// caller need not check for errors. An empty cell is an error for all methods except Has, Text and ID.
//
// A number can be written like 2.55, 2,55, 1,234.50, 1.234,50, 1'234, 1 234, -5, 5-, (5), 2.5e3, $5 or 5 €. It is an
// error if it has another unit (5% or 5 kg), if its column has several currencies, or if a spreadsheet has rounded it
// (1.23457E+11).
type Row table.Row

func (r *Row) cells() *table.Row { return (*table.Row)(r) }

// Has reports whether the file has the column, and the row has a value in it.
func (r *Row) Has(column string) bool { return r.cells().Has(column) }

// Text returns the text of a cell. It is an error if the value looks damaged, such as #N/A, 4.00638E+12, or text with a
// character that could not be decoded. Within [Spec.Key], the text is normalized like that of [Row.ID].
func (r *Row) Text(column string) string { return r.cells().Text(column) }

// ID returns the stream ID for a cell, as [event.StreamIDOf] does. It first applies Unicode's normal form C, so that
// Windows and macOS give the same ID, although they encode accents differently. It refuses placeholders such as NULL.
func (r *Row) ID(column string) event.StreamID { return event.StreamIDOf(r.cells().ID(column)) }

// Int returns a whole number, such as 300 or 300.0. It refuses 300.00 and €300, which are probably in the wrong unit.
func (r *Row) Int(column string) int64 { return r.cells().Int(column) }

// Int32 is like [Row.Int], and records an error if the number does not fit into 32 bits.
func (r *Row) Int32(column string) int32 {
	number := r.Int(column)
	if int64(int32(number)) != number {
		r.Fail(column, "%d is out of the range of a 32-bit number", number)
		return 0
	}

	return int32(number)
}

// Fixed returns a number in units of its last decimal place. With two places, 2.55 is 255, and 2.555 is an error.
func (r *Row) Fixed(column string, places int) int64 { return r.cells().Fixed(column, places) }

// Decimal returns an exact number with a decimal point and without thousands separators, such as "-1234.50".
func (r *Row) Decimal(column string) string { return r.cells().Decimal(column) }

// Float returns a floating-point number. For money, use [Row.Fixed] or [Row.Decimal].
func (r *Row) Float(column string) float64 { return r.cells().Float(column) }

// Bool returns a truth value: "true", "yes", "1", "on" or their opposites, also in German, French and Spanish.
func (r *Row) Bool(column string) bool { return r.cells().Bool(column) }

// Time returns a time, or the start of a day. Without an offset, it is in UTC, or in the zone of --time-zone.
//
// A date can be written like 2010-12-03, 20101203, 3.12.2010, 12/3/2010 or 03-DEC-10, and with English, German, French
// or Spanish names of months. Serial numbers, Unix times, and two-digit years outside 1970 to 2039 are errors.
// With --date-layout, only that layout and the first of these spellings are accepted.
//
// A time of day can be written like 8:26, 08:26:00.5 or 8:26 PM, optionally with Z, UTC or +01:00. Abbreviations such
// as CST, and local times that a change of the clocks skips or repeats, are errors.
func (r *Row) Time(column string) time.Time { return r.cells().Time(column) }

// Number returns the position of the row among the file's data rows, counted from 1.
func (r *Row) Number() int64 { return r.cells().Place().Number }

// Fail records an error in a column. Only the first error of a row is reported.
func (r *Row) Fail(column, format string, args ...any) { r.cells().Fail(column, format, args...) }
