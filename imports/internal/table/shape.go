package table

import (
	"regexp"
	"slices"
	"strings"
)

// shape describes all rows of a CSV file. It is needed only if a row is suspicious.
type shape struct {
	rows     int64
	last     int64 // the Number of the last row
	wider    int64 // the rows with more cells than the header
	labelled int64 // the rows that begin with a word such as Total
}

func (f *File) scanShape() (s shape, err error) {
	err = f.scan(func(row *Row) bool {
		s.rows++
		s.last = row.place.Number
		if len(row.cells) > len(f.header.names) {
			s.wider++
		}
		if afterTotalsLabel(row.cells) != nil {
			s.labelled++
		}

		return true
	})
	return s, err
}

// checkShape refuses a CSV row whose cells may be in the wrong columns, or which is not data.
func (f *File) checkShape(row *Row) error {
	if f.header == nil {
		return nil
	}
	if err := f.checkWidth(row); err != nil {
		return err
	}
	if f.header.isRepeatedBy(row.cells) {
		return errorAt(row.place.Line, "the row repeats the header; delete it, or import each table separately")
	}

	return f.checkTotals(row)
}

func (f *File) checkWidth(row *Row) error {
	names, line := f.header.names, row.place.Line
	width := f.header.width
	if f.header.reason == width-1 {
		width-- // A row that someone adds to the refused rows needs no reason.
	}
	if len(row.cells) < width {
		return errorAt(line, "the row has only %d of the header's %d cells; an empty cell needs its separator, too",
			len(row.cells), width)
	}

	if len(row.cells) > len(names) {
		// A separator at the end of every row is harmless. In only some rows, it means that a cell was split.
		s, err := f.shape()
		if err != nil {
			return err
		}
		if s.wider < s.rows || len(withoutEmpty(row.cells[len(names):])) > 0 {
			return errorAt(line, "the row has %d cells, but the header has %d; a cell that contains %q needs quotes",
				len(row.cells), len(names), string(f.separator))
		}
	}

	// The first column may have no name, because pandas and R write their row numbers there.
	for i := 1; i < min(len(names), len(row.cells)); i++ {
		if names[i] == "" && row.cells[i] != "" {
			return errorAt(line, "cell %d has a value, but its column has no name in the header", i+1)
		}
	}

	return nil
}

// isRepeatedBy reports whether cells has all columns, in any order.
func (h *header) isRepeatedBy(cells []string) bool {
	seen := map[int]bool{}
	for i, text := range cells {
		if text == "" || i == h.reason {
			continue
		}

		index, isName := h.index(text)
		if !isName || seen[index] {
			return false
		}

		seen[index] = true
	}

	return len(seen) == len(h.columns)
}

// checkTotals refuses a row with a word such as Total and a number, if it is the last row, or if it has empty cells and
// no other text. Such rows are data if they are the majority, or if a Writer has written them.
func (f *File) checkTotals(row *Row) error {
	values := afterTotalsLabel(row.cells)
	if f.header.reason >= 0 || !slices.ContainsFunc(values, isNumber) {
		return nil
	}

	s, err := f.shape()
	if err != nil {
		return err
	}

	hasGaps := len(withoutEmpty(row.cells)) < len(f.header.columns)
	hasText := slices.ContainsFunc(values, func(text string) bool { return !isNumber(text) })
	isSubtotal := hasGaps && !hasText
	if (isSubtotal || row.place.Number == s.last) && 2*s.labelled <= s.rows {
		return errorAt(row.place.Line, "the row looks like a row of totals; delete it")
	}

	return nil
}

var totalsLabel = regexp.MustCompile(`(?i)^(((grand|sub)[ -]?)?total[se]?|total g[eé]n[eé]ral|totaal|sum|suma|somme|` +
	`(gesamt|zwischen)?(summe|ergebnis)|gesamt) ?:?$`)

// afterTotalsLabel returns the other values of a row whose first value is a word such as Total, and otherwise nil.
func afterTotalsLabel(cells []string) []string {
	first := slices.IndexFunc(cells, func(text string) bool { return text != "" })
	// The test of the first letter spares most rows the regular expression.
	if first < 0 || !strings.Contains("tTsSgGzZeE", cells[first][:1]) || !totalsLabel.MatchString(cells[first]) {
		return nil
	}

	return withoutEmpty(cells[first+1:])
}

func isNumber(text string) bool {
	_, ok := parseNumber(text)
	return ok
}
