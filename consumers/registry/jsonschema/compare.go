package jsonschema

import (
	"errors"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/cqrsflow/cqrsflow/consumers/registry"
	"github.com/cqrsflow/cqrsflow/internal/schema/serde"
)

// object is a schema or a part of it. It is nil if that part is missing or is not a JSON object.
type object = map[string]any

func asObject(value any) object {
	converted, _ := value.(object)
	return converted
}

// part is a schema, or one of its subschemas.
type part struct {
	// documents contains the referenced schemas by their names, and the main schema under "".
	documents map[string]any
	// document and pointer identify the part, as in "line.json" and "/properties/time".
	document, pointer string
	keywords          object
}

// rootOf returns the outermost part of a schema. A text that is not JSON has no keywords.
func rootOf(schema serde.Schema) part {
	documents := map[string]any{}
	for _, reference := range schema.References {
		documents[path.Clean(reference.Name)], _ = jsonschema.UnmarshalJSON(strings.NewReader(reference.Text))
	}

	documents[""], _ = jsonschema.UnmarshalJSON(strings.NewReader(schema.Text))
	return part{documents: documents, keywords: asObject(documents[""])}
}

func (p part) String() string { return p.document + "#" + p.pointer }

func (p part) child(name string, value any) part {
	p.pointer += "/" + name
	p.keywords = asObject(value)
	return p
}

func (p part) get(name string) part { return p.child(name, p.keywords[name]) }

// referenced returns the part that the keyword $ref names. The result has no keywords if there is no such part.
func (p part) referenced() part {
	reference, ok := p.keywords["$ref"].(string)
	if !ok {
		return part{}
	}

	name, pointer, _ := strings.Cut(reference, "#")
	found := part{documents: p.documents, document: p.document}
	if name != "" {
		found.document = path.Clean(name)
	}

	found.keywords = asObject(p.documents[found.document])
	if pointer != "" {
		for name := range strings.SplitSeq(strings.TrimPrefix(pointer, "/"), "/") {
			found = found.get(name)
		}
	}

	return found
}

func (p part) title() string {
	title, _ := p.keywords["title"].(string)
	return title
}

func (p part) isNumber() bool {
	types, isList := p.keywords["type"].([]any)
	if !isList {
		types = []any{p.keywords["type"]}
	}

	return slices.Contains(types, any("integer")) || slices.Contains(types, any("number"))
}

// qualifiedName matches a title such as "io.debezium.time.Timestamp".
var qualifiedName = regexp.MustCompile(`^([a-z]\w*\.){2,}\w+$`)

// hasUnit reports whether a part is a number whose title is the name of a type in Kafka Connect, and not a description.
func (p part) hasUnit() bool {
	isConnectName := p.keywords["connect.type"] != nil || qualifiedName.MatchString(p.title())
	return p.isNumber() && p.title() != "" && isConnectName
}

// compareAnnotations returns an error for the differences that the validation of a body cannot find: another type with
// the same members, or a number in another unit.
func compareAnnotations(writer, reader part) error {
	written, read := titledPart(writer), titledPart(reader)
	hasSeveralTypes := written.keywords["oneOf"] != nil || written.keywords["anyOf"] != nil
	if written.title() != "" && read.title() != "" && written.title() != read.title() && !hasSeveralTypes {
		return fmt.Errorf("%w: its schema has the title %.200q, and not %q",
			registry.ErrOtherType, written.title(), read.title())
	}

	return unitComparison{}.compare("", []part{writer}, []part{reader})
}

// titledPart returns a schema or, if that has only a reference, the referenced part.
func titledPart(root part) part {
	if root.title() == "" && root.keywords["properties"] == nil {
		return root.referenced()
	}

	return root
}

// unitComparison contains the pairs of parts that have been compared, because references can be recursive.
type unitComparison map[string]bool

// compare compares the units of all parts that describe the value at a location, such as "/lines/*/time".
func (c unitComparison) compare(location string, writer, reader []part) error {
	const maxPairs = 10_000
	writer, reader = withAlternatives(writer), withAlternatives(reader)
	pair := fmt.Sprint(writer, reader)
	if len(reader) == 0 || c[pair] {
		return nil
	}
	if len(c) == maxPairs {
		return errors.New("the schemas have too many parts to compare their units")
	}

	c[pair] = true
	if err := compareNumbers(location, writer, reader); err != nil {
		return err
	}

	writtenNames := propertyNames(writer)
	for _, name := range propertyNames(slices.Concat(writer, reader)) {
		written := members(writer, name)
		if len(written) == 0 && len(writtenNames) > 0 {
			continue // The writer lists its members, and lacks this one.
		}

		if err := c.compare(location+"/"+name, written, members(reader, name)); err != nil {
			return err
		}
	}

	for _, keyword := range []string{"items", "additionalProperties"} {
		written := children(writer, keyword)
		if len(written) == 0 && len(writtenNames) > 0 {
			continue
		}

		if err := c.compare(location+"/*", written, children(reader, keyword)); err != nil {
			return err
		}
	}

	return nil
}

// compareNumbers returns an error if either schema gives a value a unit, and the writer has a number with a title that
// the reader does not expect.
func compareNumbers(location string, writer, reader []part) error {
	unit := slices.IndexFunc(reader, part.hasUnit)
	if !slices.ContainsFunc(reader, part.isNumber) || (unit < 0 && !slices.ContainsFunc(writer, part.hasUnit)) {
		return nil
	}

	isUnexpected := func(written part) bool {
		hasSameTitle := func(read part) bool { return read.isNumber() && read.title() == written.title() }
		return written.isNumber() && !slices.ContainsFunc(reader, hasSameTitle)
	}
	i := slices.IndexFunc(writer, isUnexpected)
	switch {
	case i >= 0:
		return fmt.Errorf("the writer's number at %.200s has the unit %.200q; if the application expects this unit, "+
			"make it the title of that number in the application's schema", location, writer[i].title())
	case !slices.ContainsFunc(writer, part.isNumber):
		return fmt.Errorf("the number at %.200s has the unit %q, but the writer's schema declares no number there",
			location, reader[unit].title())
	default:
		return nil
	}
}

// withAlternatives returns the parts that exist, and all parts that they refer to or combine.
func withAlternatives(pending []part) []part {
	var found []part
	isFound := map[string]bool{}
	for len(pending) > 0 {
		next := pending[0]
		pending = pending[1:]
		if next.keywords == nil || isFound[next.String()] {
			continue
		}

		isFound[next.String()] = true
		found = append(found, next)
		pending = append(pending, next.referenced())
		for _, keyword := range []string{"oneOf", "anyOf", "allOf"} {
			alternatives, _ := next.keywords[keyword].([]any)
			for i, alternative := range alternatives {
				pending = append(pending, next.child(fmt.Sprint(keyword, "/", i), alternative))
			}
		}
	}

	return found
}

func propertyNames(parts []part) []string {
	properties := object{}
	for _, p := range parts {
		maps.Copy(properties, p.get("properties").keywords)
	}

	return slices.Sorted(maps.Keys(properties))
}

// members returns the parts that describe a member of an object.
func members(parts []part, name string) []part {
	var found []part
	for _, p := range parts {
		member := p.get("properties").get(name)
		if member.keywords == nil {
			member = p.get("additionalProperties")
		}
		if member.keywords != nil {
			found = append(found, member)
		}
	}

	return found
}

func children(parts []part, keyword string) []part {
	var found []part
	for _, p := range parts {
		if child := p.get(keyword); child.keywords != nil {
			found = append(found, child)
		}
	}

	return found
}
