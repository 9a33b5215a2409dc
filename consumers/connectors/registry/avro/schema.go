package avro

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/internal/kafka/serde"
)

// node is a type of a schema. A named type is one node wherever it is used, so a recursive schema has cycles.
//
// The library rejects a whole schema for any flaw, such as an invalid default of a field that the application does not
// read. So a writer's schema is parsed into nodes without validation, and the library gets only its layout.
type node struct {
	// kind is a type of Avro, such as "long", "record" or "union". It is empty if the type is not defined.
	kind string
	// name is the full name of a record, an enum or a fixed.
	name   string
	fields []field
	// element is the type of the items of an array, or of the values of a map.
	element  *node
	branches []*node
	// attributes is the JSON object that defines the type. It is nil for a union and for a plain primitive type.
	attributes object
}

type field struct {
	name       string
	typ        *node
	attributes object
}

type object = map[string]any

var (
	primitiveKinds = []string{"null", "boolean", "int", "long", "float", "double", "bytes", "string"}
	namedKinds     = []string{"record", "enum", "fixed"}
	// elementKeys contains the attribute with the type of the elements.
	elementKeys = map[string]string{"array": "items", "map": "values"}
)

// text returns an attribute that is a string or a number, or "".
func text(attributes object, key string) string {
	switch value := attributes[key].(type) {
	case string:
		return value
	case json.Number:
		return value.String()
	default:
		return ""
	}
}

func aliases(attributes object) []string {
	list, _ := attributes["aliases"].([]any)
	var names []string
	for _, alias := range list {
		if name, ok := alias.(string); ok {
			names = append(names, name)
		}
	}

	return names
}

func unqualified(name string) string { return name[strings.LastIndexByte(name, '.')+1:] }

func namespaceOf(name string) string { return name[:max(strings.LastIndexByte(name, '.'), 0)] }

func qualified(namespace, name string) string {
	if namespace == "" || strings.Contains(name, ".") {
		return strings.TrimPrefix(name, ".")
	}

	return namespace + "." + name
}

// alternatives returns the branches of a union, or any other type itself.
func (n *node) alternatives() []*node {
	if n.kind == "union" {
		return n.branches
	}

	return []*node{n}
}

// parse returns the outermost type of a schema. It fails only if the text is not JSON.
func parse(schema serde.Schema) (*node, error) {
	p := parser{named: map[string]*node{}}
	for _, reference := range schema.References {
		// The types of an unreadable reference stay undefined, which is an error only for the records that have them.
		if document, err := decodeJSON(reference.Text); err == nil {
			p.parseType(document, "")
		}
	}

	document, err := decodeJSON(schema.Text)
	if err != nil {
		return nil, fmt.Errorf("the schema is invalid: %w", err)
	}

	return p.parseType(document, ""), nil
}

func decodeJSON(text string) (document any, err error) {
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()
	err = decoder.Decode(&document)
	return document, err
}

type parser struct {
	// named contains the named types by their full names, including those that are used before they are defined.
	named map[string]*node
}

func (p parser) parseType(definition any, namespace string) *node {
	switch definition := definition.(type) {
	case string:
		return p.lookUp(definition, namespace)
	case []any:
		union := &node{kind: "union"}
		for _, branch := range definition {
			union.branches = append(union.branches, p.parseType(branch, namespace))
		}

		return union
	case object:
		return p.parseObject(definition, namespace)
	default:
		return &node{}
	}
}

func (p parser) lookUp(name, namespace string) *node {
	if slices.Contains(primitiveKinds, name) {
		return &node{kind: name}
	}

	fullName := qualified(namespace, name)
	if found := cmp.Or(p.named[fullName], p.named[name]); found != nil {
		return found
	}

	p.named[fullName] = &node{name: fullName}
	return p.named[fullName]
}

func (p parser) parseObject(attributes object, namespace string) *node {
	kind := text(attributes, "type")
	switch {
	case slices.Contains(primitiveKinds, kind):
		return &node{kind: kind, attributes: attributes}
	case elementKeys[kind] != "":
		return &node{kind: kind, attributes: attributes, element: p.parseType(attributes[elementKeys[kind]], namespace)}
	case slices.Contains(namedKinds, kind):
		return p.define(kind, attributes, namespace)
	case kind == "error":
		return p.define("record", attributes, namespace)
	default:
		return p.parseType(attributes["type"], namespace)
	}
}

func (p parser) define(kind string, attributes object, namespace string) *node {
	if own, ok := attributes["namespace"].(string); ok {
		namespace = own
	}

	name := qualified(namespace, text(attributes, "name"))
	defined := p.named[name]
	switch {
	case defined != nil && reflect.DeepEqual(defined.attributes, attributes):
		return defined // Generated schemas repeat the types that they share.
	case defined == nil || defined.kind != "":
		defined = &node{name: name}
		p.named[name] = defined
	}

	defined.kind = kind
	defined.attributes = attributes
	fields, _ := attributes["fields"].([]any)
	for _, definition := range fields {
		attributes, _ := definition.(object)
		defined.fields = append(defined.fields, field{
			name:       text(attributes, "name"),
			typ:        p.parseType(typeOfField(attributes), namespaceOf(name)),
			attributes: attributes,
		})
	}

	return defined
}

// typeOfField returns the definition of a field's type. Some tools write the attributes of a type, such as logicalType,
// beside the field's type instead of inside it. Those of a union apply to its first branch that is not null.
func typeOfField(attributes object) any {
	switch definition := attributes["type"].(type) {
	case object:
		return withLogicalType(definition, attributes)
	case []any:
		branches := slices.Clone(definition)
		for i, branch := range branches {
			asObject, isObject := branch.(object)
			if !isObject {
				asObject = object{"type": branch}
			}
			if text(asObject, "type") != "null" {
				branches[i] = withLogicalType(asObject, attributes)
				break
			}
		}

		return branches
	default:
		return attributes
	}
}

// withLogicalType returns a definition that has the logical type of a field, unless it has its own.
func withLogicalType(definition, field object) object {
	if definition["logicalType"] != nil {
		return definition
	}

	definition = maps.Clone(definition)
	copyLogicalType(definition, field)
	return definition
}
