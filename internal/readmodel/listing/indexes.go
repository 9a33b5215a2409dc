package listing

import (
	"fmt"
	"hash/crc32"
)

// layoutVersion is the version of the table layout in package states. Raise it when the tables change.
const layoutVersion = 13

// maxVersion is the highest List.Version.
const maxVersion = 999

// SchemaVersion returns a number that grows with the version of the aggregate type and with the version of the list, so
// that raising either of them rebuilds the rows.
//
// The list's version has the last three digits to itself. With a sum, a release that raises one version and lowers the
// other, as after a rollback, would take the rows of another release for its own.
func (l *List) SchemaVersion() int {
	return (layoutVersion+int(l.Type.Version))*(maxVersion+1) + l.Version
}

// FieldIndex returns the name and the definition of a field's index. The name depends on the field's name, kind and
// enum values, so it shows whether another version of the list has the same field.
func (l *List) FieldIndex(f Field) (name, definition string) {
	value, _ := f.SQL()
	switch {
	case f.Repeated: // jsonb_path_ops stores hashes, so values of any length fit
		definition = "states USING gin ((" + f.Elements() + ") jsonb_path_ops) WITH (fastupdate = off)"
	case f.Kind == Enum: // by word, as in the SQL view
		definition = l.SortIndex(f.UntruncatedSQL())
		return IndexName(definition + value), definition
	default:
		definition = l.SortIndex(value)
	}

	return IndexName(definition), definition
}

// SupersededIndexes returns the names of the indexes that the tables of releases 0.1 and 0.2 have instead of
// FieldIndex.
func (l *List) SupersededIndexes(f Field) []string {
	if f.Kind == Text && !f.Repeated {
		return []string{IndexName(l.SortIndex(Prefix(f.UntruncatedSQL())))}
	}
	if f.Kind != Enum || f.Repeated {
		return nil
	}

	number, _ := f.SQL()
	return []string{IndexName(l.SortIndex(number)), IndexName(l.LookupIndex(f.UntruncatedSQL()))}
}

// ColumnIndex returns the definition of the index for a field's column in the SQL view, or "" if FieldIndex serves that
// column. A text needs it, because a B-tree rejects long texts. A radix tree has no such limit, but cannot sort.
func (l *List) ColumnIndex(f Field) string {
	if f.Kind != Text || f.Repeated {
		return ""
	}

	return "states USING spgist ((" + f.UntruncatedSQL() + "))"
}

// SortIndex returns the definition of the index that orders a tenant's rows by an SQL expression.
func (l *List) SortIndex(expression string) string {
	if l.Type.Tenanted {
		return "states (tenant, (" + expression + "), id)"
	}

	return "states ((" + expression + "), id)"
}

// LookupIndex is like SortIndex, but does not order the rows that have the same value. PostgreSQL then stores that
// value only once, so the index has a fraction of the size. A query must sort these rows itself.
func (l *List) LookupIndex(expression string) string {
	if l.Type.Tenanted {
		return "states (tenant, (" + expression + "))"
	}

	return "states ((" + expression + "))"
}

// IndexName derives the name of an index from its definition. A changed definition therefore has a new name.
func IndexName(definition string) string {
	return fmt.Sprintf("states_%08x", crc32.ChecksumIEEE([]byte(definition)))
}
