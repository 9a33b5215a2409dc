package api

import (
	"maps"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
)

// Param is a parameter of an endpoint, as the router accepts it and as the documents describe it.
type Param struct {
	// In is "query", "path" or "header".
	In                string
	Name, Description string
	Schema            huma.Schema
	// Required is only for the document. The handler must reject a request without the parameter.
	Required bool
}

// SchemaOf returns a pointer to a copy of the parameter's schema.
func (p Param) SchemaOf() *huma.Schema { return &p.Schema }

// Repeated returns a copy of the parameter that may be given several times.
func (p Param) Repeated() Param {
	array := huma.Schema{
		Type:     huma.TypeArray,
		Items:    p.SchemaOf(),
		MinItems: new(1),
		MaxItems: new(reads.MaxValues),
	}
	return Param{In: "query", Name: p.Name, Description: p.Description, Schema: array}
}

// AsRequired returns a copy of the parameter that is documented as required.
func (p Param) AsRequired() Param {
	p.Required = true
	return p
}

// TextParam returns a parameter that accepts any text.
func TextParam(name, description string) Param {
	return Param{In: "query", Name: name, Description: description, Schema: huma.Schema{Type: huma.TypeString}}
}

// PathParam describes a variable of a path.
func PathParam(name, description string) Param {
	param := TextParam(name, description).AsRequired()
	param.In = "path"
	return param
}

// HeaderParam describes a request header.
func HeaderParam(name, description string) Param {
	param := TextParam(name, description)
	param.In = "header"
	return param
}

// TextParams returns a TextParam for each name and description in a map, sorted by name.
func TextParams(descriptions map[string]string) (params []Param) {
	for _, name := range slices.Sorted(maps.Keys(descriptions)) {
		params = append(params, TextParam(name, descriptions[name]))
	}

	return params
}

// TimeParam returns a parameter that accepts a time or a date.
func TimeParam(name, description string) Param {
	formats := []*huma.Schema{{Type: huma.TypeString, Format: "date-time"}, {Type: huma.TypeString, Format: "date"}}
	return Param{In: "query", Name: name, Description: description, Schema: huma.Schema{AnyOf: formats}}
}

// ChoiceParam returns a parameter that accepts one of the values.
func ChoiceParam(name, description string, values ...string) Param {
	s := huma.Schema{Type: huma.TypeString}
	for _, v := range values {
		s.Enum = append(s.Enum, v)
	}

	return Param{In: "query", Name: name, Description: description, Schema: s}
}

// NumberParam returns an integer parameter. A maximum of zero means that there is no maximum. A defaultValue of zero
// means that there is no default.
func NumberParam(name, description string, minimum, maximum, defaultValue int) Param {
	schema := huma.Schema{Type: huma.TypeInteger}
	schema.Minimum = new(float64(minimum))
	if maximum > 0 {
		schema.Maximum = new(float64(maximum))
	}

	if defaultValue > 0 {
		schema.Default = defaultValue
	}

	return Param{In: "query", Name: name, Description: description, Schema: schema}
}

// Parameters of operations that return pages.
var (
	LimitParam  = NumberParam("limit", "Maximum number of items to return.", 1, reads.MaxLimit, DefaultLimit)
	CursorParam = TextParam("cursor", "The cursor of the previous page. All other parameters must be the same.")
)

// UnitParam describes UnitHeader.
var UnitParam = HeaderParam(UnitHeader, "The customer that the command is for, if its body does not name one. "+
	"Experiments whose unit is the customer use it if the stream has no variant yet.")

// TimeFilterNote ends the description of a list's filter that takes a time. The console recognizes such filters by it,
// because their schema is that of any text.
const TimeFilterNote = " A date or a time; a date includes the whole day."
