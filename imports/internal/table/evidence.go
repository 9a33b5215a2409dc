package table

import (
	"cmp"
	"fmt"
	"strings"
	"sync"
)

// style is a set of conventions for writing numbers and dates.
type style uint8

const (
	decimalPoint style = 1 << iota
	decimalComma
	dayFirst
	monthFirst
	yearLast
	yearFirst

	lastStyle = yearFirst
)

// choice is a pair of conventions that exclude each other.
type choice struct {
	both  style
	flag  string
	flags string // the alternatives, for a message
}

var (
	decimalMark = choice{decimalPoint | decimalComma, "--decimal", "--decimal=point or --decimal=comma"}
	dateOrder   = choice{dayFirst | monthFirst, "--date-order", "--date-order=dmy or --date-order=mdy"}
	yearPlace   = choice{yearLast | yearFirst, "--date-order", "--date-order=dmy, --date-order=mdy or --date-order=ymd"}
)

// evidence is what the unambiguous values of a column show.
type evidence struct {
	styles      style
	lines       map[style]int64 // the first line that shows each convention
	currency    rune
	currencies  bool // whether there is more than one currency symbol
	hasLongCode bool // whether a number has more significant digits than a spreadsheet keeps
}

// evidenceOf scans the file once for each column.
func (f *File) evidenceOf(column string) (evidence, error) {
	key := Key(column)
	scan, found := f.evidence.Load(key)
	if !found {
		scan, _ = f.evidence.LoadOrStore(key, sync.OnceValues(func() (evidence, error) { return f.scanEvidence(key) }))
	}

	return scan.(func() (evidence, error))()
}

func (f *File) scanEvidence(column string) (evidence, error) {
	e := evidence{lines: map[style]int64{}}
	err := f.scan(func(row *Row) bool {
		shown := row.notedStyles(column)
		if c := row.cell(column); c.kind == '"' {
			text := strings.TrimSpace(c.text)
			if n, ok := parseNumber(text); ok {
				shown |= n.shows
				e.hasLongCode = e.hasLongCode || isLongCode(text)
				e.currency = cmp.Or(e.currency, n.currency)
				e.currencies = e.currencies || n.currency != 0 && n.currency != e.currency
			} else if t, err := parseTime(text); err == nil {
				shown |= t.shows
			}
		}

		for convention := decimalPoint; convention <= lastStyle; convention <<= 1 {
			if shown&^e.styles&convention != 0 {
				e.lines[convention] = row.place.Line
			}
		}

		e.styles |= shown
		return true
	})
	return e, err
}

// known returns the conventions of a choice that the options state, or else those that the column shows.
func (f *File) known(column string, c choice) (style, error) {
	if stated := f.stated & c.both; stated != 0 {
		return stated, nil
	}

	e, err := f.evidenceOf(column)
	return e.styles & c.both, err
}

// resolve returns the convention for an ambiguous value. usual applies if nothing is known, and may be 0.
func (f *File) resolve(column string, c choice, usual style) (style, error) {
	known, err := f.known(column, c)
	switch known = cmp.Or(known, usual); {
	case err != nil:
		return 0, fmt.Errorf("is ambiguous, and its column cannot be read: %w", err)
	case known == 0:
		return 0, fmt.Errorf("is ambiguous, and no other value of the column shows how to read it; use %s", c.flags)
	case known == c.both:
		e, _ := f.evidenceOf(column) // It has succeeded above.
		one := c.both & -c.both
		return 0, fmt.Errorf("is ambiguous, and lines %d and %d of the column contradict each other; "+
			"correct the column, and use %s", e.lines[one], e.lines[c.both&^one], c.flags)
	default:
		f.remark(remark{column: column, convention: known})
		return known, nil
	}
}

// checkStated refuses a value that shows the opposite of what the options state.
func (f *File) checkStated(shows style, c choice) error {
	if (f.stated|shows)&c.both == c.both {
		return fmt.Errorf("contradicts %s", c.flag)
	}

	return nil
}
