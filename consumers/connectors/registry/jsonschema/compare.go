package jsonschema

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"

	"github.com/cqrsflow/cqrsflow/consumers/connectors/registry"
)

func (p part) title() string { return p.text("title") }

func (p part) isNumber() bool {
	types, isList := p.keywords["type"].([]any)
	if !isList {
		types = []any{p.keywords["type"]}
	}

	return slices.Contains(types, any("integer")) || slices.Contains(types, any("number"))
}

// qualifiedName matches a title such as "io.debezium.time.Timestamp".
var qualifiedName = regexp.MustCompile(`^([a-z]\w*\.){2,}\w+$`)

// connectName returns the title that is the name of a type in Kafka Connect, and not a description, or "".
func (p part) connectName() string {
	if p.keywords["connect.type"] != nil || qualifiedName.MatchString(p.title()) {
		return cmp.Or(p.title(), p.outerName)
	}

	return p.outerName
}

func (p part) hasUnit() bool { return p.isNumber() && p.connectName() != "" }

// unit returns the title by which a number is compared if either schema gives the number a unit.
func (p part) unit() string { return cmp.Or(p.connectName(), p.title()) }

func (p part) hasSeveralTypes() bool { return p.keywords["oneOf"] != nil || p.keywords["anyOf"] != nil }

// compareAnnotations returns an error for the differences that the validation of a body cannot find: another type with
// the same members, or a number in another unit.
func compareAnnotations(writer, reader part, goType reflect.Type) error {
	if err := compareTitles(titledPart(writer), titledPart(reader).title()); err != nil {
		return err
	}

	return unitComparison{}.compare("", []part{writer}, []part{reader}, goType)
}

func compareTitles(written part, title string) error {
	if title == "" || written.title() == title || written.hasSeveralTypes() {
		return nil
	}
	if written.title() != "" {
		return fmt.Errorf("%w: its schema has the title %.200q, and not %q",
			registry.ErrOtherType, written.title(), title)
	}

	// One of several combined titles can be that of a common base. That is no proof of another type, which a handler
	// might skip.
	titled := slices.DeleteFunc(withAlternatives(written.bases()), func(p part) bool { return p.title() == "" })
	if len(titled) > 0 && !slices.ContainsFunc(titled, func(p part) bool { return p.title() == title }) {
		return fmt.Errorf("the writer's schema has no title, but extends %.200q and not %q; if it is the expected "+
			"type, remove the title from the application's schema", titled[0].title(), title)
	}

	return nil
}

// titledPart returns a schema or, if that only stands for one other part, that part.
func titledPart(p part) part {
	isVisited := map[string]bool{}
	for p.title() == "" && p.keywords["properties"] == nil && !p.hasSeveralTypes() && !isVisited[p.location] {
		isVisited[p.location] = true
		if bases := p.bases(); len(bases) == 1 {
			p = bases[0]
		}
	}

	return p
}

// unitComparison contains the pairs of parts that have been compared, because references can be recursive.
type unitComparison map[string]bool

// compare compares the units of all parts that describe the value at a location, such as "/lines/*/time". goType is the
// type that gets the value, even if the reader's schema does not declare the value. It can be nil.
func (c unitComparison) compare(location string, writer, reader []part, goType reflect.Type) error {
	const maxPairs = 10_000
	writer, reader = withAlternatives(writer), withAlternatives(reader)
	goType = withoutPointers(goType)
	pair := fmt.Sprintf("%v %v %p", writer, reader, goType)
	if c[pair] || holdsNoNumber(goType) || (len(reader) == 0 && (goType == nil || len(writer) == 0)) {
		return nil
	}
	if len(c) == maxPairs {
		return errors.New("the schemas have too many parts to compare their units")
	}

	c[pair] = true
	if i := slices.IndexFunc(writer, part.hasUnknownReference); i >= 0 {
		return fmt.Errorf("the reference at %.200s of the writer's schema cannot be resolved, so its title and its "+
			"units are unknown", writer[i].location)
	}
	if goType != nil || slices.ContainsFunc(reader, part.isNumber) {
		if err := compareNumbers(location, writer, reader); err != nil {
			return err
		}
	}

	return c.compareContents(location, writer, reader, goType)
}

// compareContents compares the members of an object and the items of an array.
func (c unitComparison) compareContents(location string, writer, reader []part, goType reflect.Type) error {
	writtenNames := propertyNames(writer)
	fieldNames := slices.Sorted(maps.Keys(fieldTypes(goType, nil)))
	for _, name := range slices.Concat(propertyNames(slices.Concat(writer, reader)), fieldNames) {
		written := members(writer, name)
		if len(written) == 0 && len(writtenNames) > 0 {
			continue // The writer lists its members, and lacks this one.
		}

		if err := c.compare(location+"/"+name, written, members(reader, name), memberType(goType, name)); err != nil {
			return err
		}
	}

	for _, contents := range []func([]part) []part{items, unnamedMembers} {
		written, read := contents(writer), contents(reader)
		if len(written) == 0 && len(writtenNames) > 0 {
			continue
		}

		if err := c.compare(location+"/*", written, read, elementType(goType)); err != nil {
			return err
		}
	}

	return nil
}

// compareNumbers returns an error if either schema gives a value a unit, and the writer has a number with a title that
// the reader does not expect.
func compareNumbers(location string, writer, reader []part) error {
	unit := slices.IndexFunc(reader, part.hasUnit)
	if unit < 0 && !slices.ContainsFunc(writer, part.hasUnit) {
		return nil
	}

	isUnexpected := func(written part) bool {
		hasSameUnit := func(read part) bool { return read.isNumber() && read.unit() == written.unit() }
		return written.isNumber() && !slices.ContainsFunc(reader, hasSameUnit)
	}
	i := slices.IndexFunc(writer, isUnexpected)
	switch {
	case i >= 0:
		return fmt.Errorf("the writer's number at %.200s has the unit %.200q; if the application expects this unit, "+
			"declare that number in the application's schema, with its type and with the unit as its title",
			location, writer[i].unit())
	case !slices.ContainsFunc(writer, part.isNumber):
		return fmt.Errorf("the number at %.200s has the unit %q, but the writer's schema declares no number there",
			location, reader[unit].unit())
	default:
		return nil
	}
}

// withAlternatives returns the parts that exist, and all parts that they refer to or combine.
func withAlternatives(parts []part) []part {
	var found []part
	isFound := map[string]bool{}
	for pending := slices.Clone(parts); len(pending) > 0; {
		next := pending[0]
		pending = pending[1:]
		if next.keywords == nil || isFound[next.String()] {
			continue
		}

		isFound[next.String()] = true
		found = append(found, next)
		alternatives := append(next.bases(), next.get("then"), next.get("else"))
		for _, keyword := range []string{"oneOf", "anyOf", "dependencies", "dependentSchemas"} {
			alternatives = append(alternatives, next.get(keyword).children()...)
		}

		for _, alternative := range alternatives {
			alternative.outerName = next.connectName()
			pending = append(pending, alternative)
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
		described := []part{p.get("properties").get(name)}
		patterns := p.get("patternProperties")
		for _, pattern := range slices.Sorted(maps.Keys(patterns.keywords)) {
			// A pattern in a syntax that Go lacks might match.
			if matches, err := regexp.MatchString(pattern, name); matches || err != nil {
				described = append(described, patterns.get(pattern))
			}
		}

		described = withKeywords(described)
		if len(described) == 0 {
			described = []part{p.get("additionalProperties"), p.get("unevaluatedProperties")}
		}

		found = append(found, described...)
	}

	return withKeywords(found)
}

// unnamedMembers returns the parts that describe the members of an object that are not listed by name.
func unnamedMembers(parts []part) []part {
	var found []part
	for _, p := range parts {
		found = append(found, p.get("additionalProperties"), p.get("unevaluatedProperties"))
		found = append(found, p.get("patternProperties").children()...)
	}

	return withKeywords(found)
}

// items returns the parts that describe the items of an array, at any position.
func items(parts []part) []part {
	var found []part
	for _, p := range parts {
		for _, keyword := range []string{"items", "prefixItems", "additionalItems", "unevaluatedItems"} {
			if described := p.get(keyword); described.keywords != nil {
				found = append(found, described)
			} else {
				found = append(found, described.children()...)
			}
		}
	}

	return withKeywords(found)
}
