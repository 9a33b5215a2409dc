package api

import (
	"maps"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
)

// QueryParam is a query parameter, as the route accepts it and as the document describes it.
type QueryParam struct {
	Name, Description string
	Schema            huma.Schema
	// Required is only for the document. The handler must reject a request without the parameter.
	Required bool
}

// SchemaOf returns a pointer to a copy of the parameter's schema.
func (p QueryParam) SchemaOf() *huma.Schema { return &p.Schema }

// Repeated returns a copy of the parameter that may be given several times.
func (p QueryParam) Repeated() QueryParam {
	array := huma.Schema{
		Type:     huma.TypeArray,
		Items:    p.SchemaOf(),
		MinItems: new(1),
		MaxItems: new(reads.MaxValues),
	}
	return QueryParam{Name: p.Name, Description: p.Description, Schema: array}
}

// AsRequired returns a copy of the parameter that is documented as required.
func (p QueryParam) AsRequired() QueryParam {
	p.Required = true
	return p
}

// TextParam returns a parameter that accepts any text.
func TextParam(name, description string) QueryParam {
	return QueryParam{Name: name, Description: description, Schema: huma.Schema{Type: huma.TypeString}}
}

// TextParams returns a TextParam for each name and description in a map, sorted by name.
func TextParams(descriptions map[string]string) (params []QueryParam) {
	for _, name := range slices.Sorted(maps.Keys(descriptions)) {
		params = append(params, TextParam(name, descriptions[name]))
	}

	return params
}

// TimeParam returns a parameter that accepts a time or a date.
func TimeParam(name, description string) QueryParam {
	formats := []*huma.Schema{{Type: huma.TypeString, Format: "date-time"}, {Type: huma.TypeString, Format: "date"}}
	return QueryParam{Name: name, Description: description, Schema: huma.Schema{AnyOf: formats}}
}

// ChoiceParam returns a parameter that accepts one of the values.
func ChoiceParam(name, description string, values ...string) QueryParam {
	s := huma.Schema{Type: huma.TypeString}
	for _, v := range values {
		s.Enum = append(s.Enum, v)
	}

	return QueryParam{Name: name, Description: description, Schema: s}
}

// NumberParam returns an integer parameter. A maximum of zero means that there is no maximum. A defaultValue of zero
// means that there is no default.
func NumberParam(name, description string, minimum, maximum, defaultValue int) QueryParam {
	schema := huma.Schema{Type: huma.TypeInteger}
	schema.Minimum = new(float64(minimum))
	if maximum > 0 {
		schema.Maximum = new(float64(maximum))
	}

	if defaultValue > 0 {
		schema.Default = defaultValue
	}

	return QueryParam{Name: name, Description: description, Schema: schema}
}

// Parameters of operations that return pages.
var (
	LimitParam  = NumberParam("limit", "Maximum number of items to return.", 1, reads.MaxLimit, DefaultLimit)
	CursorParam = TextParam("cursor", "The cursor of the previous page. All other parameters must be the same.")
)
