package documents

import (
	"maps"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/http/api/apicore"
	"github.com/cqrsflow/cqrsflow/internal/http/api/queryapi"
)

// This file contains the discriminated unions of the document: objects in which one property, such as an event's type,
// determines the types of others. Generated clients use that property to narrow the type.

// union adds a schema that equals base, but must also be one of the variants. It returns a reference to it.
func (d *Builder) union(name string, base *huma.Schema, variants []*huma.Schema) *huma.Schema {
	s := *d.registry.SchemaFromRef(base.Ref)
	s.OneOf = variants
	d.registry.Map()[name] = &s
	return &huma.Schema{Ref: SchemaPrefix + name}
}

func variant(properties map[string]*huma.Schema) *huma.Schema {
	return &huma.Schema{Type: huma.TypeObject, Properties: properties, Required: slices.Sorted(maps.Keys(properties))}
}

func literal(values ...string) *huma.Schema { return apicore.ChoiceParam("", "", values...).SchemaOf() }

func orNull(s *huma.Schema) *huma.Schema {
	return &huma.Schema{AnyOf: []*huma.Schema{s, {Type: "null"}}}
}

// eventVariants returns the variants of an Event of these aggregate types. Old types are not among them, because they
// are upcast.
func (d *Builder) eventVariants(of ...*aggregates.Type) (variants []*huma.Schema) {
	seen := map[string]bool{} // aggregate types can share an event
	for _, t := range of {
		for _, name := range t.Appended {
			if seen[name] {
				continue
			}

			seen[name] = true
			variants = append(variants, variant(map[string]*huma.Schema{
				"type": literal(name),
				"data": d.message(t.Messages[name].Descriptor(), received),
			}))
		}
	}

	// data does not have the type null here. With that type, openapi-fetch would drop the property, and clients could
	// not use data on any event before narrowing the type.
	return append(variants, variant(map[string]*huma.Schema{
		"type": literal(apicore.TypeRetired, apicore.TypeUnreadable),
		"data": {Description: "It is null."},
	}))
}

// addUnions converts the schemas that can describe any aggregate type into unions.
func (d *Builder) addUnions() {
	var awaited, streams []*huma.Schema
	for _, t := range d.cfg.Aggregates {
		streams = append(streams, variant(map[string]*huma.Schema{
			"aggregate": literal(t.Name),
			"state":     d.stateSchema(t),
		}))
		for _, name := range t.Appended {
			awaited = append(awaited, variant(map[string]*huma.Schema{
				"aggregate": literal(t.Name),
				"type":      literal(name),
				"data":      orNull(d.message(t.Messages[name].Descriptor(), received)),
				"state":     orNull(d.stateSchema(t)),
			}))
		}
	}

	d.registry.SchemaFromRef(dtoOf[apicore.Awaited](d).Ref).OneOf = awaited
	d.registry.SchemaFromRef(dtoOf[apicore.StreamState](d).Ref).OneOf = streams
	d.registry.SchemaFromRef(dtoOf[queryapi.Related](d).Ref).OneOf = d.eventVariants(d.cfg.Aggregates...)
}
