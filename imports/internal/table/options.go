package table

import (
	"fmt"
	"slices"
	"time"

	"golang.org/x/text/encoding"

	"github.com/cqrsflow/cqrsflow/event"
)

// DateOrder says whether 01/02/03 begins with the day, the month or the year.
type DateOrder string

// The orders of dates. With the empty order, the values of each column decide.
const (
	DayFirst   DateOrder = "dmy"
	MonthFirst DateOrder = "mdy"
	YearFirst  DateOrder = "ymd"
)

// Options describe a file.
type Options struct {
	Columns  []string          // the columns that the file must have; at least one
	Encoding encoding.Encoding // nil means UTF-8
	// Skip is the number of lines before the table, and Header names the columns of a table without a header. Neither
	// applies to a file of refused rows, which begins with its own header.
	Skip   int
	Header []string
	// Fixed contains further columns, with the value that they have in every row.
	Fixed map[string]string

	Decimal   rune // '.' or ','; with 0, the values of each column decide
	DateOrder DateOrder
	// DateLayout, such as YYMMDD, describes all dates that are not written like 2010-12-03.
	DateLayout string
	// Zone is that of plain dates, and of times without an offset. nil means UTC, except that a file of refused rows
	// keeps the zone of its original.
	Zone *time.Location
	Null []string // cells of CSV that stand for no value, such as NULL
	// AsIs accepts rows that look like totals, and values that look damaged.
	AsIs bool

	// sheet is the name of the sheet that the text comes from, or empty.
	sheet string
}

func (o Options) style() (style, error) {
	mark, isMark := map[rune]style{0: 0, '.': decimalPoint, ',': decimalComma}[o.Decimal]
	order, isOrder := map[DateOrder]style{
		"": 0, DayFirst: dayFirst | yearLast, MonthFirst: monthFirst | yearLast, YearFirst: yearFirst,
	}[o.DateOrder]
	switch {
	case len(o.stored()) == 0:
		return 0, fmt.Errorf("%w: at least one column of the file must be named, to find the header", event.ErrInvalid)
	case o.Skip < 0:
		return 0, fmt.Errorf("%w: --skip is negative", event.ErrInvalid)
	case !isMark:
		return 0, fmt.Errorf("%w: the decimal mark %q is neither a point nor a comma", event.ErrInvalid, o.Decimal)
	case !isOrder:
		return 0, fmt.Errorf("%w: the date order %q is not dmy, mdy or ymd", event.ErrInvalid, o.DateOrder)
	}

	return mark | order, nil
}

// stored returns the required columns that are not fixed.
func (o Options) stored() []string {
	return slices.DeleteFunc(slices.Clone(o.Columns), func(column string) bool { return o.fixedCell(column).exists() })
}

func (o Options) fixedCell(column string) cell {
	for name, value := range o.Fixed {
		if name == column || Key(name) == Key(column) {
			return cell{name, value, '"'}
		}
	}

	return cell{}
}
