package listing

import (
	"fmt"
	"hash/crc32"
)

// tables is the number of the layout of the tables in package states. Raise it when they change.
const tables = 8

// SchemaVersion returns a number that grows with the type's version, so that raising it rebuilds the rows.
func (c *List) SchemaVersion() int { return tables + int(c.Type.Version) }

// FieldIndex returns the definition of a field's index. It depends on the field's name, kind and enum values.
func (c *List) FieldIndex(f Field) string {
	if f.Repeated { // jsonb_path_ops has hashes, so values of any length fit
		return "states USING gin ((" + f.Elements() + ") jsonb_path_ops) WITH (fastupdate = off)"
	}

	by, _ := f.SQL()
	return c.SortIndex(by)
}

// SortIndex returns the definition of the index that orders a tenant's rows by an SQL expression.
func (c *List) SortIndex(by string) string {
	if c.Type.Tenanted {
		return "states (tenant, (" + by + "), id)"
	}

	return "states ((" + by + "), id)"
}

// IndexName returns the name of the index with a definition.
func IndexName(definition string) string {
	return fmt.Sprintf("states_%08x", crc32.ChecksumIEEE([]byte(definition)))
}
