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

// HasStatesOf reports whether the rows of a schema version have the list's layout and decider.Version.
func (l *List) HasStatesOf(schemaVersion int) bool {
	return schemaVersion/(maxVersion+1) == l.SchemaVersion()/(maxVersion+1)
}

// FieldIndex returns the definition of a field's index. It depends on the field's name, kind and enum values.
func (l *List) FieldIndex(f Field) string {
	if f.Repeated { // jsonb_path_ops stores hashes, so values of any length fit
		return "states USING gin ((" + f.Elements() + ") jsonb_path_ops) WITH (fastupdate = off)"
	}

	expression, _ := f.SQL()
	return l.SortIndex(expression)
}

// ColumnIndex returns the definition of the index for a field's column in the SQL view, or "" if FieldIndex serves that
// column. FieldIndex has only the beginning of a text, and the number of an enum value instead of its word.
func (l *List) ColumnIndex(f Field) string {
	switch {
	case f.Repeated:
		return ""
	case f.Kind == Text: // Unlike a B-tree, a radix tree accepts texts of any length.
		return "states USING spgist ((" + f.UntruncatedSQL() + "))"
	case f.Kind == Enum:
		return l.LookupIndex(f.UntruncatedSQL())
	default:
		return ""
	}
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
