package documents

import (
	"maps"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
)

// This file contains the discriminated unions of the document: objects in which one property, such as an event's type,
// determines the types of others. Generated clients use that property to narrow the type.

// union adds a named copy of the base schema whose values must also match one of the variants. It returns a reference
// to the copy. Here, a variant is an alternative of a union, and is unrelated to experiments.
func (b *builder) union(name string, base *huma.Schema, variants []*huma.Schema) *huma.Schema {
	s := *b.registry.SchemaFromRef(base.Ref)
	s.OneOf = variants
	b.registry.Map()[name] = &s
	return &huma.Schema{Ref: SchemaPrefix + name}
}

// variant returns one alternative of a union: an object in which all the given properties are required.
func variant(properties map[string]*huma.Schema) *huma.Schema {
	return &huma.Schema{Type: huma.TypeObject, Properties: properties, Required: slices.Sorted(maps.Keys(properties))}
}

// literal returns the schema of a string that must be one of the values.
func literal(values ...string) *huma.Schema { return api.ChoiceParam("", "", values...).SchemaOf() }

// orNull returns a schema that also allows null.
func orNull(s *huma.Schema) *huma.Schema {
	return &huma.Schema{AnyOf: []*huma.Schema{s, {Type: "null"}}}
}

// eventVariants returns the variants of an Event of these aggregate types. Old event types are left out, because
// callers receive such events upcast to a current type.
func (b *builder) eventVariants(types ...*aggregates.Type) (variants []*huma.Schema) {
	seen := map[string]bool{} // aggregate types can share an event
	for _, typ := range types {
		for _, name := range typ.Appended {
			if seen[name] {
				continue
			}

			seen[name] = true
			variants = append(variants, variant(map[string]*huma.Schema{
				"type": literal(name),
				"data": b.message(typ.Messages[name].Descriptor(), received),
			}))
		}
	}

	// The "data" property is always null here, but is not declared with the type null. The TypeScript client
	// openapi-fetch would drop such a property, and clients could then not use "data" before they narrow the type.
	return append(variants, variant(map[string]*huma.Schema{
		"type": literal(api.TypeRetired, api.TypeUnreadable),
		"data": {Description: "It is null."},
	}))
}

// addUnions converts the schemas that can describe any aggregate type into unions.
func (b *builder) addUnions() {
	var awaited, streams []*huma.Schema
	for _, typ := range b.cfg.Aggregates {
		streams = append(streams, variant(map[string]*huma.Schema{
			"aggregate": literal(typ.Name),
			"state":     b.stateSchema(typ),
		}))
		for _, name := range typ.Appended {
			awaited = append(awaited, variant(map[string]*huma.Schema{
				"aggregate": literal(typ.Name),
				"type":      literal(name),
				"data":      orNull(b.message(typ.Messages[name].Descriptor(), received)),
				"state":     orNull(b.stateSchema(typ)),
			}))
		}
	}

	b.registry.SchemaFromRef(dtoOf[api.Awaited](b).Ref).OneOf = awaited
	b.registry.SchemaFromRef(dtoOf[api.StreamState](b).Ref).OneOf = streams
	b.registry.SchemaFromRef(dtoOf[api.Related](b).Ref).OneOf = b.eventVariants(b.cfg.Aggregates...)
}
