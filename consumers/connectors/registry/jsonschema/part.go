package jsonschema

import (
	"cmp"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/cqrsflow/cqrsflow/internal/kafka/serde"
)

// object is a schema or a part of it. It is nil if that part is missing or is not a JSON object.
type object = map[string]any

// part is a schema, or a JSON value in it. The validator's compiler is not used for a writer's schema, because it
// rejects a whole schema for a flaw in a part that the application does not read.
type part struct {
	// targets contains the documents, the parts with an $id, and the anchors by their addresses.
	targets map[string]part
	// location identifies the part, as in "line.json#/properties/time".
	location string
	// base is the address against which the part's references are resolved.
	base string
	// value is nil if the part is missing. keywords is the value if that is an object.
	value    any
	keywords object
	// outerName is the name in Kafka Connect of a part that refers to this part or combines it with others.
	outerName string
}

// rootOf returns the outermost part of a schema. A text that is not JSON has no keywords.
func rootOf(schema serde.Schema) part {
	targets := map[string]part{}
	add := func(name, text string) part {
		value, _ := jsonschema.UnmarshalJSON(strings.NewReader(text))
		address := resolve("", name)
		targets[address] = part{targets: targets, location: name + "#", base: address}.with(value)
		targets[address].addTargets()
		return targets[address]
	}

	for _, reference := range schema.References {
		add(reference.Name, reference.Text)
	}

	return add("", schema.Text)
}

// resolve returns the address of the document that a reference without a fragment names.
func resolve(base, reference string) string {
	baseURL, baseErr := url.Parse(base)
	referenceURL, err := url.Parse(reference)
	if reference == "" || baseErr != nil || err != nil {
		return cmp.Or(reference, base)
	}

	return baseURL.ResolveReference(referenceURL).String()
}

func (p part) String() string { return p.location + " " + p.outerName }

func (p part) text(keyword string) string {
	text, _ := p.keywords[keyword].(string)
	return text
}

// id returns the two parts of the keyword $id, which is named id in draft 4.
func (p part) id() (document, anchor string) {
	document, anchor, _ = strings.Cut(cmp.Or(p.text("$id"), p.text("id")), "#")
	return document, anchor
}

func (p part) with(value any) part {
	p.value = value
	p.keywords, _ = value.(object)
	document, _ := p.id()
	p.base = resolve(p.base, document)
	return p
}

// get returns a member of an object, or the element of an array with an index.
func (p part) get(name string) part {
	value := p.keywords[name]
	elements, _ := p.value.([]any)
	if i, err := strconv.Atoi(name); err == nil && i >= 0 && i < len(elements) {
		value = elements[i]
	}

	return part{targets: p.targets, location: p.location + "/" + name, base: p.base}.with(value)
}

// children returns the members of an object, or the elements of an array.
func (p part) children() []part {
	var found []part
	for _, name := range slices.Sorted(maps.Keys(p.keywords)) {
		found = append(found, p.get(name))
	}

	elements, _ := p.value.([]any)
	for i := range elements {
		found = append(found, p.get(strconv.Itoa(i)))
	}

	return found
}

// addTargets adds the addresses of a part and of all parts in it. The first part with an address keeps it.
func (p part) addTargets() {
	document, anchor := p.id()
	var addresses []string
	if document != "" {
		addresses = append(addresses, p.base)
	}

	anchor = cmp.Or(p.text("$anchor"), p.text("$dynamicAnchor"), anchor)
	if anchor != "" {
		addresses = append(addresses, p.base+"#"+anchor)
	}

	for _, address := range addresses {
		if _, exists := p.targets[address]; !exists {
			p.targets[address] = p
		}
	}

	for _, child := range p.children() {
		child.addTargets()
	}
}

var pointerEscapes = strings.NewReplacer("~1", "/", "~0", "~")

// referenced returns the part that the keyword $ref names. The result has no value if there is no such part.
func (p part) referenced() part {
	reference, ok := p.keywords["$ref"].(string)
	if !ok {
		return part{}
	}

	name, fragment, _ := strings.Cut(reference, "#")
	found, exists := p.targets[resolve(p.base, name)]
	if !exists { // The registry names a reference as it is written.
		found = p.targets[resolve("", name)]
	}
	if unescaped, err := url.PathUnescape(fragment); err == nil {
		fragment = unescaped
	}

	pointer, isPointer := strings.CutPrefix(fragment, "/")
	switch {
	case fragment == "" || found.value == nil:
		return found
	case !isPointer:
		return p.targets[found.base+"#"+fragment]
	}

	for name := range strings.SplitSeq(pointer, "/") {
		found = found.get(pointerEscapes.Replace(name))
	}

	return found
}

// hasUnknownReference reports whether a part refers to a missing part, or to a part that depends on the validation.
func (p part) hasUnknownReference() bool {
	isDynamic := p.text("$dynamicRef") != "" || p.text("$recursiveRef") != ""
	return isDynamic || (p.text("$ref") != "" && p.referenced().value == nil)
}

// bases returns the parts that a part includes with $ref and allOf.
func (p part) bases() []part { return withKeywords(append(p.get("allOf").children(), p.referenced())) }

func withKeywords(parts []part) []part {
	return slices.DeleteFunc(parts, func(p part) bool { return p.keywords == nil })
}
