package groups

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/cqrsflow/cqrsflow/imports/internal/table"
	"github.com/cqrsflow/cqrsflow/internal/base/bounded"
	"github.com/cqrsflow/cqrsflow/internal/base/spill"
)

// A group is in memory as a whole, so it has these limits.
const (
	maxGroupRows  = 100_000
	maxGroupBytes = 16 * bounded.MiB
)

// index finds the rows of a key, wherever they are in the file. A spreadsheet that is sorted by another column scatters
// the lines of an invoice.
type index struct {
	file *table.File
	// ends has the number of the key's first row, and the position of its last link.
	ends  spill.Map[string]
	links *spill.File
}

// link is the entry of a row in index.links.
type link struct {
	Place table.Place
	// Previous is the position of the link of the previous row with the same key, or noLink.
	Previous int64
}

const noLink = -1

var linkBytes = int64(binary.Size(link{}))

// newIndex reads the file once. It leaves out the rows with errors, which the next reading reports.
func newIndex(file *table.File, keyOf func(*table.Row) (string, error)) (*index, error) {
	links, err := spill.NewFile("cqrsflow-import-*")
	if err != nil {
		return nil, err
	}

	x := &index{file: file, links: links}
	if err := x.fill(keyOf); err != nil {
		x.close()
		return nil, fmt.Errorf("group the rows: %w", err)
	}

	return x, nil
}

func (x *index) fill(keyOf func(*table.Row) (string, error)) error {
	out := bufio.NewWriter(x.links)
	var position int64
	for row, err := range x.file.Rows() {
		if err != nil {
			continue
		}

		key, err := keyOf(row)
		if err != nil {
			continue
		}

		ends, isKnown := x.ends.Get(key)
		if !isKnown {
			ends = spill.Value{row.Place().Number, noLink}
		}

		if err := binary.Write(out, binary.LittleEndian, link{Place: row.Place(), Previous: ends[1]}); err != nil {
			return err
		}

		x.ends.Set(key, spill.Value{ends[0], position})
		position += linkBytes
	}

	return cmp.Or(out.Flush(), x.ends.Err())
}

func (x *index) rowsOf(key string, first *table.Row) ([]*table.Row, error) {
	ends, isKnown := x.ends.Get(key)
	switch {
	case x.ends.Err() != nil:
		return nil, x.ends.Err()
	case !isKnown:
		return nil, errorAt(first, fmt.Errorf("the function Key has returned %.80q only in one of two calls", key))
	case ends[0] != first.Place().Number:
		return nil, nil
	}

	var rows []*table.Row
	var size int64
	for position := ends[1]; position != noLink; {
		next, err := x.linkAt(position)
		if err != nil {
			return nil, err
		}

		size += next.Place.Length
		if len(rows) == maxGroupRows || size > maxGroupBytes {
			return nil, errorAt(first, fmt.Errorf("the rows with its key %.80q exceed the limit of %d rows or %d MiB",
				key, maxGroupRows, maxGroupBytes/bounded.MiB))
		}

		row, err := x.file.RowAt(next.Place)
		if err != nil {
			return nil, err
		}

		rows = append(rows, row)
		position = next.Previous
	}

	slices.Reverse(rows)
	return rows, nil
}

func (x *index) linkAt(position int64) (found link, err error) {
	encoded := make([]byte, linkBytes)
	if _, err := x.links.ReadAt(encoded, position); err != nil {
		return found, err
	}

	_, err = binary.Decode(encoded, binary.LittleEndian, &found)
	return found, err
}

func (x *index) close() {
	x.ends.Close()
	x.links.Discard()
}
