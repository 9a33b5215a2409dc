package listing

import (
	"fmt"
	"hash/crc32"
)

// layoutVersion is the version of the table layout in package states. Raise it when the tables change.
const layoutVersion = 10

// SchemaVersion returns the schema version of the list. It includes the version of the aggregate type, so raising the
// type's version rebuilds the rows.
func (l *List) SchemaVersion() int { return layoutVersion + int(l.Type.Version) }

// FieldIndex returns the definition of a field's index. It depends on the field's name, kind and enum values.
func (l *List) FieldIndex(f Field) string {
	if f.Repeated { // jsonb_path_ops stores hashes, so values of any length fit
		return "states USING gin ((" + f.Elements() + ") jsonb_path_ops) WITH (fastupdate = off)"
	}

	expression, _ := f.SQL()
	return l.SortIndex(expression)
}

// SortIndex returns the definition of the index that orders a tenant's rows by an SQL expression.
func (l *List) SortIndex(expression string) string {
	if l.Type.Tenanted {
		return "states (tenant, (" + expression + "), id)"
	}

	return "states ((" + expression + "), id)"
}

// IndexName derives the name of an index from its definition. A changed definition therefore has a new name.
func IndexName(definition string) string {
	return fmt.Sprintf("states_%08x", crc32.ChecksumIEEE([]byte(definition)))
}
