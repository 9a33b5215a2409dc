package server

import (
	"cmp"
	"fmt"
	"os"

	"github.com/cqrsflow/cqrsflow/imports/internal/plan"
	"github.com/cqrsflow/cqrsflow/imports/internal/table"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
)

// refusedFile receives the rows that were not applied.
type refusedFile struct {
	source *table.File
	out    *os.File
	rows   *table.Writer
}

// createRefusedFile creates or empties the file at path. source is the content of the file at sourcePath.
func createRefusedFile(path, sourcePath string, source *table.File) (*refusedFile, error) {
	existing, _ := os.Stat(path) // OpenFile reports all errors that matter
	imported, _ := os.Stat(sourcePath)
	if os.SameFile(existing, imported) {
		return nil, cmdline.UsageErrorf("--refused would overwrite the file that is imported; name another file")
	}

	const ownerOnly = 0o600 // The rows may have personal data.
	out, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, ownerOnly)
	if err != nil {
		return nil, fmt.Errorf("--refused: %w", err)
	}

	return &refusedFile{source: source, out: out, rows: source.NewWriter(out)}, nil
}

// add writes all rows of an entry, because they can only be imported together.
func (f *refusedFile) add(entry *plan.Entry, reason string) error {
	for _, place := range entry.Places {
		row, err := f.source.RowAt(place)
		if err == nil {
			err = f.rows.Write(row, reason)
		}
		if err != nil {
			return fmt.Errorf("write the refused rows: %w", err)
		}
	}

	return nil
}

func (f *refusedFile) finish() error {
	if err := cmp.Or(f.rows.Flush(), f.out.Close()); err != nil {
		return fmt.Errorf("write the refused rows: %w", err)
	}

	return nil
}

// discard closes the file unless finish has done that.
func (f *refusedFile) discard() { _ = f.out.Close() }
