// Package xlsx lets the subcommand `import` read Excel workbooks. It is a part of its own, so that other programs do
// not link the library for them.
//
// A cell is read with its stored value, however it is displayed: a number has up to 15 digits, and a date needs no
// flag. Only a format with leading zeros, such as 00000, is applied. A formula has the result that was saved with it.
package xlsx

import (
	"cmp"
	"encoding/csv"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/xuri/excelize/v2"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/imports/internal/table"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/part"
)

// Part lets `import` read files whose names end with .xlsx. If several sheets have values, --sheet must name one.
func Part() part.Part {
	return program.ItemPart(program.Feature{Name: "xlsx"}, table.SheetWriter(writeSheet), nil)
}

// maxUnpackedBytes refuses an archive that would fill the disk. A full sheet of fifty columns has about half of it.
const maxUnpackedBytes = 4 << 30

// writeSheet is a table.SheetWriter.
func writeSheet(w io.Writer, path, sheet string) (string, error) {
	book, err := excelize.OpenFile(path, excelize.Options{UnzipSizeLimit: maxUnpackedBytes})
	if err != nil {
		return "", fmt.Errorf("%w: it cannot be read as a workbook: %w", event.ErrMalformed, err)
	}
	defer func() { _ = book.Close() }() // It only deletes temporary files.

	if err := simplifyFormats(book); err != nil {
		return "", fmt.Errorf("%w: read the formats of its cells: %w", event.ErrMalformed, err)
	}
	if sheet, err = chooseSheet(book, sheet); err != nil {
		return "", err
	}

	out := csv.NewWriter(w)
	out.Comma = table.SheetSeparator
	var width int
	err = visitRows(book, sheet, func(cells []string) bool {
		// A workbook omits the empty cells at the end of a row.
		width = max(width, len(cells))
		record := make([]string, width)
		for i, cell := range cells {
			record[i] = shortenTime(cell)
		}

		return out.Write(record) == nil
	})
	out.Flush()
	return sheet, cmp.Or(err, out.Error())
}

// chooseSheet returns the sheet with a name, or else the only one that has values.
func chooseSheet(book *excelize.File, name string) (string, error) {
	var filled []string
	for _, sheet := range book.GetSheetList() {
		if strings.EqualFold(sheet, name) {
			return sheet, nil
		}

		err := visitRows(book, sheet, func(cells []string) bool {
			isEmpty := !slices.ContainsFunc(cells, func(cell string) bool { return cell != "" })
			if !isEmpty {
				filled = append(filled, sheet)
			}

			return isEmpty
		})
		if err != nil {
			return "", err
		}
	}

	switch {
	case len(filled) == 0:
		return "", fmt.Errorf("%w: the workbook is empty", event.ErrMalformed)
	case name != "":
		return "", fmt.Errorf("%w: the workbook has no sheet %q, but %q", event.ErrInvalid, name, filled)
	case len(filled) > 1:
		return "", fmt.Errorf("%w: the workbook has the sheets %q; name one with --sheet", event.ErrInvalid, filled)
	default:
		return filled[0], nil
	}
}

// visitRows calls visit for the rows of a sheet, also for empty ones, until it returns false.
func visitRows(book *excelize.File, sheet string, visit func(cells []string) bool) error {
	unreadable := func(err error) error {
		return fmt.Errorf("%w: read the sheet %q: %w", event.ErrMalformed, sheet, err)
	}

	rows, err := book.Rows(sheet)
	if err != nil {
		return unreadable(err)
	}
	defer func() { _ = rows.Close() }() // It has only read.

	for rows.Next() {
		cells, err := rows.Columns()
		if err != nil {
			return unreadable(err)
		}
		if !visit(cells) {
			break
		}
	}

	if err := rows.Error(); err != nil {
		return unreadable(err)
	}

	return nil
}
