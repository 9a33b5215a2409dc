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

// typeNames are the types of Avro, except for unions.
var typeNames = []string{
	"null", "boolean", "int", "long", "float", "double", "bytes", "string", "record", "enum", "array", "map", "fixed",
}

// logicalTypes lists the logical types of the Avro specification by their underlying type. Readers must ignore all
// others. The uuid of a string is left out, because the text has the same meaning without it.
var logicalTypes = map[string][]string{
	"int": {"date", "time-millis"},
	"long": {
		"time-micros", "timestamp-millis", "timestamp-micros", "timestamp-nanos",
		"local-timestamp-millis", "local-timestamp-micros", "local-timestamp-nanos",
	},
	"bytes": {"decimal", "big-decimal"},
	"fixed": {"decimal", "duration", "uuid"},
}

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
	case isReference(writer) || isReference(reader):
		return nil
	case logicalType(writer) != logicalType(reader):
		return fmt.Errorf("the field %s has the logical type %s, but the writer's field has %s",
			strings.TrimPrefix(path, "."), logicalType(reader), logicalType(writer))
	}

	for _, field := range reader.Fields {
		if err := compareNodes(path+"."+field.Name, writtenType(writer, field), typeOf(field)); err != nil {
			return err
		}
	}

	return compareNodes(path, cmp.Or(writer.Items, writer.Values), cmp.Or(reader.Items, reader.Values))
}

// isReference reports whether a node only names a type that is defined elsewhere, as in a recursive schema.
func isReference(node *avro.SchemaNode) bool { return !slices.Contains(typeNames, node.Type) }

// logicalType returns the logical type of a node, or "none".
func logicalType(node *avro.SchemaNode) string {
	if !slices.Contains(logicalTypes[node.Type], node.LogicalType) {
		return "none"
	}

	return node.LogicalType
}

// typeOf returns the type of a field. Some tools write logicalType beside the field's type instead of inside it, and
// the library then applies it to the type, or to the first branch that is not null.
func typeOf(field avro.SchemaField) *avro.SchemaNode {
	node := field.Type
	node.Branches = slices.Clone(node.Branches)
	annotated := &node
	if i := slices.IndexFunc(node.Branches, func(b avro.SchemaNode) bool { return b.Type != "null" }); i >= 0 {
		annotated = &node.Branches[i]
	}

	ofField, _ := field.Props["logicalType"].(string)
	annotated.LogicalType = cmp.Or(annotated.LogicalType, ofField)
	return &node
}

// matchingBranch returns the branch of a reader's union that gets the values of a writer's type, or nil.
func matchingBranch(branches []avro.SchemaNode, writer *avro.SchemaNode) *avro.SchemaNode {
	preferences := []func(avro.SchemaNode) bool{
		func(b avro.SchemaNode) bool {
			return b.Type == writer.Type && b.Name == writer.Name && b.Namespace == writer.Namespace
		},
		func(b avro.SchemaNode) bool { return b.Type == writer.Type && hasName(&b, writer.Name) },
		func(b avro.SchemaNode) bool { return slices.Contains(promotions[writer.Type], b.Type) },
	}
	for _, matches := range preferences {
		if i := slices.IndexFunc(branches, matches); i >= 0 {
			return &branches[i]
		}
	}

	return nil
}

// writtenType returns the type of the writer's field that a reader's field gets, or nil if the writer lacks the field.
func writtenType(writer *avro.SchemaNode, read avro.SchemaField) *avro.SchemaNode {
	for _, field := range writer.Fields {
		if field.Name == read.Name || slices.Contains(read.Aliases, field.Name) {
			return typeOf(field)
		}
	}

	return nil
}
