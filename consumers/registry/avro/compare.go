package avro

import (
	"fmt"
	"maps"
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

// compareLogicalTypes returns an error if a field has different logical types in two schemas. Schema resolution looks
// only at the underlying types, so it would read microseconds as milliseconds.
func compareLogicalTypes(writer, reader *avro.Schema) error {
	written := logicalTypes{byPath: map[string][]string{}}
	written.add("", writer.Root().ExpandReferences())
	read := logicalTypes{byPath: map[string][]string{}, withAliases: true}
	read.add("", reader.Root().ExpandReferences())

	for _, path := range slices.Sorted(maps.Keys(read.byPath)) {
		for _, logicalType := range written.byPath[path] {
			if !slices.Contains(read.byPath[path], logicalType) {
				return fmt.Errorf("the field %s has the logical type %s, but the writer's field has %s",
					strings.TrimPrefix(path, "."), read.byPath[path][0], logicalType)
			}
		}
	}

	return nil
}

// logicalTypes collects the logical types of a schema.
type logicalTypes struct {
	// byPath contains them by the path of their field. A union can have several.
	byPath map[string][]string
	// withAliases also adds them under the aliases of the fields, which count only in a reader's schema.
	withAliases bool
}

func (l logicalTypes) add(path string, node *avro.SchemaNode) {
	if node == nil {
		return
	}
	if node.LogicalType != "" {
		l.byPath[path] = append(l.byPath[path], node.LogicalType)
	}

	l.add(path, node.Items)
	l.add(path, node.Values)
	for _, branch := range node.Branches {
		l.add(path, &branch)
	}

	for _, field := range node.Fields {
		names := []string{field.Name}
		if l.withAliases {
			names = append(names, field.Aliases...)
		}

		for _, name := range names {
			l.add(path+"."+name, &field.Type)
		}
	}
}
