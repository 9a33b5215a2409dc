package avro

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/avro"
)

// laxNames accepts the names that registries accept, such as the namespace "my-db.shop" of a connector.
var laxNames = avro.WithLaxNames(func(string) error { return nil })

// layoutOf returns a schema that has only what determines the bytes of a value: names, fields, symbols and sizes.
func layoutOf(root *node) string { return (&printer{}).schema(root) }

// goSchemaOf returns the schema by which the library maps Go values, and reports whether it has a choice. The schema
// has the same bytes as the original, but each branch of a choice is a record with one field. So the branch "Added" is
// the field with the tag "Added" of a struct, or the key "Added" of a map.
func goSchemaOf(root *node) (schema string, hasChoice bool) {
	p := &printer{forGoValues: true}
	schema = p.schema(root)
	return schema, p.wrappers > 0
}

// wrapperPrefix begins the names of the records that stand for the branches of a choice.
const wrapperPrefix = "cqrsflow_branch_"

// opaqueKey is the attribute by which checkValue recognizes an opaque type. See [node.isOpaque].
const opaqueKey = "cqrsflow_opaque"

// isChoice reports whether a type is a union whose branch a plain Go value might not reveal, such as a union of two
// records, of an enum and a string, or of a date and a timestamp.
func (n *node) isChoice() bool {
	var values, named, logical int
	for _, branch := range n.branches {
		if branch.kind != "null" {
			values++
		}
		if branch.name != "" {
			named++
		}
		if branch.logicalType() != "" {
			logical++
		}
	}

	return values > 1 && (named > 0 || logical > 1)
}

// tagOf returns the tag of a branch of a choice: its name without the namespace if that is unique, or else its full
// name, or else its kind.
func (n *node) tagOf(branch *node) string {
	if branch.name == "" {
		return branch.kind
	}

	short := unqualified(branch.name)
	isNamesake := func(other *node) bool { return other != branch && unqualified(other.name) == short }
	if slices.ContainsFunc(n.branches, isNamesake) {
		return branch.name
	}

	return short
}

// printer turns nodes into a schema without references to other schemas.
type printer struct {
	// forGoValues keeps logical types and defaults, and wraps the branches of choices.
	forGoValues bool
	printed     map[*node]bool
	wrappers    int
}

func (p *printer) schema(root *node) string {
	p.printed = map[*node]bool{}
	encoded, _ := json.Marshal(p.print(root)) // All values were decoded from JSON.
	return string(encoded)
}

func (p *printer) print(n *node) any {
	switch {
	case n.kind == "union":
		return p.printUnion(n)
	case n.kind == "" || p.printed[n]:
		return n.name
	}

	definition := object{"type": n.kind}
	if n.name != "" {
		p.printed[n] = true
		definition["name"] = unqualified(n.name)
		definition["namespace"] = namespaceOf(n.name)
	}
	if p.forGoValues {
		copyLogicalType(definition, n.attributes)
	}
	if p.forGoValues && n.isOpaque() {
		definition[opaqueKey] = true
	}

	switch n.kind {
	case "record":
		definition["fields"] = p.printFields(n)
	case "enum":
		copyAttributes(definition, n.attributes, "symbols")
	case "fixed":
		copyAttributes(definition, n.attributes, "size")
	case "array", "map":
		definition[elementKeys[n.kind]] = p.print(n.element)
	}

	if len(definition) == 1 {
		return n.kind
	}

	return definition
}

func (p *printer) printFields(record *node) []any {
	fields := []any{}
	for _, f := range record.fields {
		definition := object{"name": f.name, "type": p.print(f.typ)}
		if p.forGoValues {
			copyAttributes(definition, f.attributes, "default")
		}
		if value := definition["default"]; value != nil && f.typ.isChoice() {
			definition["default"] = object{f.typ.tagOf(f.typ.branches[0]): value}
		}

		fields = append(fields, definition)
	}

	return fields
}

func (p *printer) printUnion(union *node) []any {
	branches := []any{}
	for _, branch := range union.branches {
		printed := p.print(branch)
		if p.forGoValues && union.isChoice() && branch.kind != "null" {
			p.wrappers++
			printed = object{
				"type":   "record",
				"name":   fmt.Sprint(wrapperPrefix, p.wrappers),
				"fields": []any{object{"name": union.tagOf(branch), "type": printed}},
			}
		}

		branches = append(branches, printed)
	}

	return branches
}

func isWrapper(name string) bool { return strings.HasPrefix(unqualified(name), wrapperPrefix) }

func copyLogicalType(to, from object) {
	if text(from, "logicalType") != "" {
		copyAttributes(to, from, "logicalType", "precision", "scale")
	}
}

func copyAttributes(to, from object, keys ...string) {
	for key, value := range from {
		if slices.Contains(keys, key) {
			to[key] = value
		}
	}
}
