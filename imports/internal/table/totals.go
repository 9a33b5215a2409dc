package table

import (
	"math"
	"slices"
	"strings"
)

// checkTotals refuses a row that begins with a label, and looks like the totals of the rows above it. The rows that a
// Writer has written are data.
func (f *File) checkTotals(row *Row, isLast bool) error {
	if f.opts.AsIs || f.header.reason >= 0 || row.isFirstAndFull() {
		return nil
	}

	isTotals, err := f.saysTotals(row, isLast)
	if !isTotals && err == nil && isLast {
		isTotals, err = f.hasSums(row)
	}
	if isTotals && err == nil {
		return errorAt(row.place.Line, "the row looks like a row of totals; delete it, or use --as-is if it is data")
	}

	return err
}

// isFirstAndFull reports whether a row is the first, and has a value in each column. Totals that precede their rows
// have empty cells.
func (r *Row) isFirstAndFull() bool {
	return r.place.Number == 1 && len(withoutEmpty(r.cells)) >= len(r.header.columns)
}

// saysTotals reports whether a row has a label such as Total, and a number. Only the last row may have further text.
// Such rows are data if they are the majority.
func (f *File) saysTotals(row *Row, isLast bool) (bool, error) {
	label, rest := labelOf(row.cells)
	if !isTotalsLabel(label) {
		return false, nil
	}

	hasText := slices.ContainsFunc(rest, func(text string) bool { return text != "" && !isNumber(text) })
	if !slices.ContainsFunc(rest, isNumber) || hasText && !isLast {
		return false, nil
	}

	s, err := f.shape()
	return 2*s.labelled <= s.rows, err
}

// hasSums recognizes totals in any language. It reports whether the last row has a label of its own without digits,
// no date, and numbers that all are the sums of their columns.
func (f *File) hasSums(last *Row) (bool, error) {
	label, rest := labelOf(last.cells)
	if last.place.Number < 3 || strings.ContainsAny(label, "0123456789") || slices.ContainsFunc(rest, f.isTime) {
		return false, nil
	}

	totals := map[string]float64{}
	for _, column := range f.header.columns {
		if total := last.valueOrZero(column); total != 0 {
			totals[column] = total
		}
	}

	if len(totals) == 0 {
		return false, nil
	}

	sums := map[string]float64{}
	isSeries := last.place.Number == 3 // In 1, 2, 3 or 10, 20, 30, the last number is the sum by chance.
	err := f.scan(func(row *Row) bool {
		if row.place.Number == last.place.Number {
			return false
		}
		if other, _ := labelOf(row.cells); other == label {
			clear(sums)
			return false
		}

		for column, total := range totals {
			sums[column] += row.valueOrZero(column)
			isSeries = isSeries && (row.place.Number > 1 || areClose(3*sums[column], total))
		}

		return true
	})
	for column, total := range totals {
		if !areClose(sums[column], total) {
			return false, err
		}
	}

	return !isSeries, err
}

// valueOrZero is like Float, but records no mistake.
func (r *Row) valueOrZero(column string) float64 {
	scratch := *r
	return scratch.Float(column)
}

// areClose allows for the rounding errors of a sum.
func areClose(a, b float64) bool { return math.Abs(a-b) <= 1e-9*math.Abs(b) }

// labelOf returns the first value of a row, and the cells after it.
func labelOf(cells []string) (label string, rest []string) {
	first := slices.IndexFunc(cells, func(text string) bool { return text != "" }) // Empty rows have been skipped.
	return cells[first], cells[first+1:]
}

var totalsWords = strings.Fields(`total totals totale totaal sum suma somme
	subtotal subtotals subtotale sub-total sub-totals sub-totale
	grandtotal grandtotals grandtotale grand-total grand-totals grand-totale
	summe gesamtsumme zwischensumme ergebnis gesamtergebnis zwischenergebnis gesamt`)

// isTotalsLabel reports whether a text begins or ends with a word such as Total.
func isTotalsLabel(text string) bool {
	text = strings.TrimRight(text, ": ")
	first, _, _ := strings.Cut(text, " ")
	last := text[strings.LastIndexByte(text, ' ')+1:]
	return slices.ContainsFunc(totalsWords, func(word string) bool {
		return len(word) == len(first) && strings.EqualFold(word, first) ||
			len(word) == len(last) && strings.EqualFold(word, last)
	})
}

func isNumber(text string) bool {
	_, ok := parseNumber(text)
	return ok
}

func (f *File) isTime(text string) bool {
	_, err := f.parseTime(text)
	return err == nil
}
