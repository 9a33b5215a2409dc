package server

import (
	"cmp"
	"fmt"
	"os"

	"github.com/cqrsflow/cqrsflow/imports/internal/plan"
	"github.com/cqrsflow/cqrsflow/imports/internal/table"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
)

// refusedFile receives the rows of a file that were not applied.
type refusedFile struct {
	source *table.File
	out    *os.File
	rows   *table.Writer
}

// refusedFiles contains an entry for each file that has --refused.
type refusedFiles map[*plan.File]*refusedFile

// createRefusedFiles creates or empties the files.
func (c *Checked) createRefusedFiles() (refusedFiles, error) {
	files := refusedFiles{}
	var taken []string
	for _, source := range c.sources {
		taken = append(taken, source.File)
	}

	for i, source := range c.sources {
		if source.Refused == "" {
			continue
		}

		out, err := createUnlessTaken(source.Refused, taken)
		if err != nil {
			files.discard()
			return nil, err
		}

		taken = append(taken, source.Refused)
		files[c.plan.Files[i]] = &refusedFile{source: c.tables[i], out: out, rows: c.tables[i].NewWriter(out)}
	}

	return files, nil
}

func createUnlessTaken(path string, taken []string) (*os.File, error) {
	existing, _ := os.Stat(path) // OpenFile reports all errors that matter
	for _, other := range taken {
		if info, _ := os.Stat(other); os.SameFile(existing, info) {
			return nil, cmdline.UsageErrorf("--refused would overwrite %s, which this import uses", other)
		}
	}

	const ownerOnly = 0o600 // The rows may have personal data.
	out, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, ownerOnly)
	if err != nil {
		return nil, fmt.Errorf("--refused: %w", err)
	}

	return out, nil
}

// add writes all rows of an entry, because they can only be imported together.
func (files refusedFiles) add(entry *plan.Entry, reason string) error {
	f := files[entry.File()]
	if f == nil {
		return nil
	}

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

func (files refusedFiles) finish() (err error) {
	for _, f := range files {
		err = cmp.Or(err, f.rows.Flush(), f.out.Close())
	}

	if err != nil {
		return fmt.Errorf("write the refused rows: %w", err)
	}

	return nil
}

// discard closes the files unless finish has done that.
func (files refusedFiles) discard() {
	for _, f := range files {
		_ = f.out.Close()
	}
}
