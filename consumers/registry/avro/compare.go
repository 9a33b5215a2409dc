package avro

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/avro"
)

// hasName reports whether a schema, or a branch of a union, has a name or an alias. As in Avro's schema resolution,
// namespaces do not count.
func hasName(node *avro.SchemaNode, name string) bool {
	isName := func(other string) bool { return unqualified(other) == unqualified(name) }
	if isName(node.Name) || slices.ContainsFunc(node.Aliases, isName) {
		return true
	}

	return slices.ContainsFunc(node.Branches, func(branch avro.SchemaNode) bool { return hasName(&branch, name) })
}

func unqualified(name string) string { return name[strings.LastIndexByte(name, '.')+1:] }

// promotions lists, for a type of a writer, the other types as which schema resolution can read it.
var promotions = map[string][]string{
	"int":    {"long", "float", "double"},
	"long":   {"float", "double"},
	"float":  {"double"},
	"string": {"bytes"},
	"bytes":  {"string"},
}

// compareLogicalTypes returns an error if a field has different logical types in two schemas that resolve, or has a
// logical type in only one of them. Schema resolution looks only at the underlying types, so it would read microseconds
// as milliseconds, and the text "12.34" as the digits of a decimal.
func compareLogicalTypes(writer, reader *avro.Schema) error {
	return compareNodes("", writer.Root().ExpandReferences(), reader.Root().ExpandReferences())
}

// compareNodes implements compareLogicalTypes for the value at a path, such as ".lines.price".
func compareNodes(path string, writer, reader *avro.SchemaNode) error {
	switch {
	case writer == nil || reader == nil:
		return nil
	case len(writer.Branches) > 0:
		for i := range writer.Branches {
			if err := compareNodes(path, &writer.Branches[i], reader); err != nil {
				return err
			}
		}

		return nil
	case len(reader.Branches) > 0:
		return compareNodes(path, writer, matchingBranch(reader.Branches, writer))
	case logicalType(writer) != logicalType(reader):
		return fmt.Errorf("the field %s has the logical type %s, but the writer's field has %s",
			strings.TrimPrefix(path, "."), logicalType(reader), logicalType(writer))
	}

	for _, field := range reader.Fields {
		if err := compareNodes(path+"."+field.Name, writtenType(writer, field), &field.Type); err != nil {
			return err
		}
	}

	return compareNodes(path, cmp.Or(writer.Items, writer.Values), cmp.Or(reader.Items, reader.Values))
}

// logicalType returns the logical type of a node, or "none". That of a string, such as uuid, does not count, because a
// text has the same meaning without it.
func logicalType(node *avro.SchemaNode) string {
	if node.LogicalType == "" || node.Type == "string" {
		return "none"
	}

	return node.LogicalType
}

// matchingBranch returns the branch of a reader's union that gets the values of a writer's type: the one with the same
// type and name, or else the first to which the type can be promoted. It returns nil if there is none.
func matchingBranch(branches []avro.SchemaNode, writer *avro.SchemaNode) *avro.SchemaNode {
	for i := range branches {
		if branches[i].Type == writer.Type && hasName(&branches[i], writer.Name) {
			return &branches[i]
		}
	}

	for i := range branches {
		if slices.Contains(promotions[writer.Type], branches[i].Type) {
			return &branches[i]
		}
	}

	return nil
}

// writtenType returns the type of the writer's field that a reader's field gets, or nil if the writer lacks the field.
func writtenType(writer *avro.SchemaNode, read avro.SchemaField) *avro.SchemaNode {
	for i, field := range writer.Fields {
		if field.Name == read.Name || slices.Contains(read.Aliases, field.Name) {
			return &writer.Fields[i].Type
		}
	}

	return nil
}
