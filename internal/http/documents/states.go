package documents

import (
	"maps"
	"reflect"
	"slices"

	"github.com/danielgtaylor/huma/v2"
	"github.com/tidwall/gjson"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
)

// responseSchema returns the schema of a response. Members whose types depend on the aggregate type are narrowed to
// that of the endpoint.
func (b *builder) responseSchema(e api.Endpoint, body reflect.Type) *huma.Schema {
	withItems := func(name string, item *huma.Schema) *huma.Schema {
		return b.extend(e.Of.Name+name, b.dto(body), "items", &huma.Schema{Type: huma.TypeArray, Items: item})
	}
	switch body {
	case reflect.TypeFor[api.State]():
		if e.List != nil {
			return b.listItemSchema(e.List)
		}

		return b.stateSchema(e.Of)
	case reflect.TypeFor[api.StateList]():
		return withItems(".List", b.listItemSchema(e.List))
	case reflect.TypeFor[api.RowList]():
		items := &huma.Schema{Type: huma.TypeArray, Items: b.message(e.Table.Row, received)}
		return b.extend(e.Table.Name+".Rows", b.dto(body), "items", items)
	case reflect.TypeFor[api.StatePage]():
		return withItems(".List", b.stateSchema(e.Of))
	case reflect.TypeFor[api.StateAt]():
		return b.extend(e.Of.Name+".StateAt", b.dto(body), "state", b.stateSchema(e.Of))
	case reflect.TypeFor[api.EventList]():
		return withItems(".Events", b.union(e.Of.Name+".Event", dtoOf[api.Event](b), b.eventVariants(e.Of)))
	case reflect.TypeFor[api.Outcome]():
		return &huma.Schema{AnyOf: []*huma.Schema{b.acceptedSchema(e.Of), dtoOf[api.Problem](b)}}
	default:
		return b.dto(body)
	}
}

// tableDescription tells the console the order and the meaning of a table's columns, which a schema lacks.
type tableDescription struct {
	Name string `json:"name"`
	// Columns and Key contain names such as "address.city". Numbers are the Columns with single numbers.
	Columns []string `json:"columns"`
	Key     []string `json:"key"`
	Numbers []string `json:"numbers"`
	// Zeros contains the values of the columns that JSON omits if they are zero.
	Zeros map[string]string `json:"zeros,omitempty"`
	// IsOfEvents is true if the key only identifies an event.
	IsOfEvents bool `json:"ofEvents,omitempty"`
}

func describeTable(table *listing.Table) tableDescription {
	described := tableDescription{Name: table.Name, Numbers: []string{}, IsOfEvents: table.DefaultSort != ""}
	for _, field := range table.Key {
		described.Key = append(described.Key, field.Name)
	}

	described.Zeros = map[string]string{}
	numeric := []listing.Kind{listing.Integer, listing.Float, listing.Money, listing.Decimal}
	for _, field := range table.Fields {
		described.Columns = append(described.Columns, field.Name)
		if zero, _ := field.ValueIn(gjson.Result{}); zero != "" && !field.IsJSON() {
			described.Zeros[field.Name] = zero
		}
		if slices.Contains(numeric, field.Kind) && !field.Repeated {
			described.Numbers = append(described.Numbers, field.Name)
		}
	}

	return described
}

// listItemSchema returns the schema of a list's item: the state, and the times of the stream's first and latest event.
func (b *builder) listItemSchema(list *listing.List) *huma.Schema {
	times := map[string]*huma.Schema{}
	for name, description := range map[string]string{
		listing.CreatedAt: "When the stream's first event was recorded.",
		listing.UpdatedAt: "When the stream's latest event was recorded.",
	} {
		if !list.HasField(name) {
			times[name] = &huma.Schema{Type: huma.TypeString, Format: "date-time", Description: description}
		}
	}

	return &huma.Schema{
		AllOf: []*huma.Schema{b.stateSchema(list.Type), {Type: huma.TypeObject, Properties: times}},
	}
}

// stateSchema returns the schema of an aggregate's state.
func (b *builder) stateSchema(t *aggregates.Type) *huma.Schema {
	return &huma.Schema{
		AllOf: []*huma.Schema{
			b.message(t.Viewed().ProtoReflect().Descriptor(), received),
			{Type: huma.TypeObject, Required: []string{"id", "version"}, Properties: map[string]*huma.Schema{
				"id": {Type: huma.TypeString}, "version": {Type: huma.TypeInteger, Format: "int64"},
			}},
		},
	}
}

// acceptedSchema returns the schema of the response to an accepted command, with the state of the aggregate type.
func (b *builder) acceptedSchema(t *aggregates.Type) *huma.Schema {
	return b.extend(t.Name+".Accepted", dtoOf[api.Accepted](b), "state", b.stateSchema(t))
}

// extend adds a named copy of the base schema in which one property is replaced. It returns a reference to the copy.
func (b *builder) extend(name string, base *huma.Schema, property string, replacement *huma.Schema) *huma.Schema {
	original := b.registry.SchemaFromRef(base.Ref)
	narrowed := *original
	narrowed.Properties = maps.Clone(original.Properties)
	if old := original.Properties[property]; old != nil && replacement.Ref == "" {
		replacement.Description = old.Description
	}

	narrowed.Properties[property] = replacement
	b.registry.Map()[name] = &narrowed
	return &huma.Schema{Ref: SchemaPrefix + name}
}
