package jsonschema

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/consumers/registry"
)

// object is a schema or a part of it. It is nil if that part is missing or is not a JSON object.
type object = map[string]any

func asObject(value any) object {
	converted, _ := value.(object)
	return converted
}

func titleOf(schema object) string {
	title, _ := schema["title"].(string)
	return title
}

// compareAnnotations returns an error for the differences that the validation of a body cannot find: another type with
// the same members, or a number in another unit.
func compareAnnotations(writerDocument, readerDocument any) error {
	writer, reader := asObject(writerDocument), asObject(readerDocument)
	written, read := titleOf(writer), titleOf(reader)
	hasSeveralTypes := writer["oneOf"] != nil || writer["anyOf"] != nil
	if written != "" && read != "" && written != read && !hasSeveralTypes {
		return fmt.Errorf("%w: its schema has the title %.200q, and not %q", registry.ErrOtherType, written, read)
	}

	writtenUnits := numberTitles(writer, isWrittenByConnect)
	readUnits := numberTitles(reader, func(object) bool { return true })
	for _, path := range slices.Sorted(maps.Keys(readUnits)) {
		if unit := writtenUnits[path]; unit != "" && unit != readUnits[path] {
			return fmt.Errorf("the writer's number at %s has the unit %.200q; if the application expects this unit, "+
				"make it the title of that number in the application's schema", path, unit)
		}
	}

	return nil
}

// isWrittenByConnect reports whether a title is the name of a type in Kafka Connect, and not a description.
func isWrittenByConnect(schema object) bool { return schema["connect.type"] != nil }

// numberTitles returns the titles of the selected numbers in a schema by their paths, such as "/lines/*/time".
func numberTitles(root object, selects func(object) bool) map[string]string {
	titles := map[string]string{}
	// References can be recursive, and can multiply the paths.
	const maxVisits = 10_000
	visits := 0
	var references []string

	var visit func(path string, schema object)
	visit = func(path string, schema object) {
		visits++
		if schema == nil || visits > maxVisits {
			return
		}
		if isNumber(schema) && selects(schema) {
			titles[path] = titleOf(schema)
		}

		properties := asObject(schema["properties"])
		for _, name := range slices.Sorted(maps.Keys(properties)) {
			visit(path+"/"+name, asObject(properties[name]))
		}

		visit(path+"/*", asObject(schema["items"]))
		visit(path+"/*", asObject(schema["additionalProperties"]))
		for _, keyword := range []string{"oneOf", "anyOf", "allOf"} {
			alternatives, _ := schema[keyword].([]any)
			for _, alternative := range alternatives {
				visit(path, asObject(alternative))
			}
		}

		if reference, ok := schema["$ref"].(string); ok && !slices.Contains(references, reference) {
			references = append(references, reference)
			visit(path, findDefinition(root, reference))
			references = references[:len(references)-1]
		}
	}

	visit("", root)
	return titles
}

func isNumber(schema object) bool {
	types, isList := schema["type"].([]any)
	if !isList {
		types = []any{schema["type"]}
	}

	return slices.Contains(types, any("integer")) || slices.Contains(types, any("number"))
}

// findDefinition returns the part of a schema that a reference such as "#/definitions/Line" names, or nil.
func findDefinition(root object, reference string) object {
	pointer, isLocal := strings.CutPrefix(reference, "#/")
	if !isLocal {
		return nil
	}

	found := root
	for name := range strings.SplitSeq(pointer, "/") {
		found = asObject(found[name])
	}

	return found
}
