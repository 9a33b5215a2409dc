package table

// shape describes all rows of a CSV file. It is needed only if a row is suspicious.
type shape struct {
	rows     int64
	wider    int64 // the rows with more cells than the header
	narrower int64 // those with fewer
	labelled int64 // the rows that begin with a word such as Total
}

func (f *File) scanShape() (s shape, err error) {
	err = f.scan(func(row *Row) bool {
		s.rows++
		if len(row.cells) > len(f.header.names) {
			s.wider++
		} else if len(row.cells) < len(f.header.names) {
			s.narrower++
		}
		if label, _ := labelOf(row.cells); isTotalsLabel(label) {
			s.labelled++
		}

		return true
	})
	return s, err
}

// checkShape refuses a row whose cells may be in the wrong columns, or which is not data.
func (f *File) checkShape(row *Row, isLast bool) error {
	if f.header == nil {
		return f.checkFixed(row.header, row.place.Line)
	}
	if err := f.checkWidth(row); err != nil {
		return err
	}
	if err := f.checkUnnamed(row); err != nil {
		return err
	}
	if f.header.isRepeatedBy(row.cells) {
		return errorAt(row.place.Line, "the row repeats the header; delete it, or import each table separately")
	}

	return f.checkTotals(row, isLast)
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

	return nil
}

// checkUnnamed reports the values in columns without a name. After the last name, such a value can also be the rest of
// a split cell, if other rows lack that column, or if it continues a number.
func (f *File) checkUnnamed(row *Row) error {
	for i, name := range f.header.names[:min(len(f.header.names), len(row.cells))] {
		if name != "" || row.cells[i] == "" {
			continue
		}

		if i >= f.header.width && !f.opts.AsIs {
			s, err := f.shape()
			if err != nil {
				return err
			}
			if s.narrower > 0 || isNumber(row.cells[i-1]+string(f.separator)+row.cells[i]) {
				return errorAt(row.place.Line, "cell %d has a value, but its column has no name; a cell that contains "+
					"%q needs quotes, and --as-is leaves the column out", i+1, string(f.separator))
			}
		}

		f.remark(remark{unnamed: i + 1})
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
		if !isName {
			return false
		}

		seen[index] = true
	}

	return len(seen) == len(h.columns)
}
