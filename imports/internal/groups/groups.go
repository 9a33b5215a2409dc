// Package groups finds the rows of a file that have the same key, and passes them to the application's code. Its memory
// does not grow with the file.
package groups

import (
	"cmp"
	"fmt"
	"iter"

	"github.com/cqrsflow/cqrsflow/imports/internal/table"
	"github.com/cqrsflow/cqrsflow/internal/base/spill"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
)

// Converter contains the functions of an imports.Spec. Row is the public type of a row.
type Converter[Row, Result any] struct {
	Wrap    func(*table.Row) Row
	Key     func(Row) string
	Grouped bool
	Convert func([]Row) (Result, error)
}

// Group contains the rows with one key, and what they have been converted to.
type Group[Result any] struct {
	Key    string
	Rows   []*table.Row
	Result Result
}

// Read returns the groups in the order of their first rows. It continues after a *table.Error, so that the caller can
// report several.
func (c Converter[Row, Result]) Read(file *table.File) iter.Seq2[Group[Result], error] {
	return func(yield func(Group[Result], error) bool) {
		rowsOf, release, err := c.grouping(file)
		if err != nil {
			yield(Group[Result]{}, err)
			return
		}
		defer release()

		for row, err := range file.Rows() {
			var group Group[Result]
			if err == nil {
				group, err = c.groupAt(row, rowsOf)
			}
			if (err != nil || len(group.Rows) > 0) && !yield(group, err) {
				return
			}
		}
	}
}

// rowsFunc returns the group that begins with a row, or nil if the row belongs to an earlier group.
type rowsFunc func(key string, row *table.Row) ([]*table.Row, error)

// grouping returns the rowsFunc for a file, and a function that frees its temporary files.
func (c Converter[Row, Result]) grouping(file *table.File) (_ rowsFunc, release func(), _ error) {
	if !c.Grouped {
		keys := &uniqueKeys{}
		return keys.rowsOf, keys.lines.Close, nil
	}

	index, err := newIndex(file, c.keyOf)
	if err != nil {
		return nil, nil, err
	}

	return index.rowsOf, index.close, nil
}

// groupAt converts the group that begins with a row. The result has no rows if the row belongs to an earlier group.
func (c Converter[Row, Result]) groupAt(first *table.Row, rowsOf rowsFunc) (group Group[Result], err error) {
	if group.Key, err = c.keyOf(first); err != nil {
		return group, err
	}
	if group.Rows, err = rowsOf(group.Key, first); err != nil || len(group.Rows) == 0 {
		return group, err
	}

	wrapped := make([]Row, len(group.Rows))
	for i, row := range group.Rows {
		wrapped[i] = c.Wrap(row)
	}

	group.Result, err = usercode.CatchResult(func() (Result, error) { return c.Convert(wrapped) })

	// The error of a cell comes first, because the zero value that replaced it may have caused the other error.
	for _, row := range group.Rows {
		if row.Err() != nil {
			return group, row.Err()
		}
	}

	return group, errorAt(first, err)
}

func (c Converter[Row, Result]) keyOf(row *table.Row) (string, error) {
	key, err := usercode.CatchResult(func() (string, error) {
		return row.AsKey(func() string { return c.Key(c.Wrap(row)) }), nil
	})
	if err == nil && key == "" {
		row.Fail("", "its key is empty")
	}

	return key, cmp.Or(row.Err(), errorAt(row, err))
}

// errorAt adds the line of a row to an error. It returns nil for nil.
func errorAt(row *table.Row, err error) error {
	if err == nil {
		return nil
	}

	return &table.Error{Line: row.Place().Line, Message: err.Error()}
}

// uniqueKeys makes each row a group of its own.
type uniqueKeys struct{ lines spill.Map[string] }

func (u *uniqueKeys) rowsOf(key string, row *table.Row) ([]*table.Row, error) {
	earlier, isTaken := u.lines.Get(key)
	if isTaken {
		return nil, errorAt(row, fmt.Errorf("its key %.80q is also that of line %d; each row needs its own key, "+
			"which can consist of several columns", key, earlier[0]))
	}

	u.lines.Set(key, spill.Value{row.Place().Line})
	return []*table.Row{row}, u.lines.Err()
}
