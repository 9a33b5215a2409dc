package table

import (
	"io"
	"math"

	"github.com/cqrsflow/cqrsflow/internal/base/spill"
)

// SheetSeparator separates the cells that a SheetWriter writes.
const SheetSeparator = ','

// SheetWriter writes a sheet of the workbook at a path as CSV in UTF-8, and returns its name. sheet may be empty.
type SheetWriter func(w io.Writer, path, sheet string) (name string, err error)

// OpenSheet is like [Open], for a sheet of a workbook.
func OpenSheet(write SheetWriter, path, sheet string, opts Options) (*File, error) {
	text, err := spill.NewFile("cqrsflow-import-*")
	if err != nil {
		return nil, temporaryFileError(err)
	}
	defer text.Discard()

	if opts.sheet, err = write(text, path, sheet); err != nil {
		return nil, err
	}

	opts.Encoding = nil
	return Open(io.NewSectionReader(text, 0, math.MaxInt64), opts)
}
