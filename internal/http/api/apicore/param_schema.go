package apicore

import (
	"github.com/danielgtaylor/huma/v2"

	"github.com/cqrsflow/cqrsflow/internal/readside/queryservice"
)

// QueryParam is a query parameter, as the route accepts it and as the document describes it.
type QueryParam struct {
	Name, Description string
	Schema            huma.Schema
}

// SchemaOf returns a pointer to a copy of the parameter's schema.
func (p QueryParam) SchemaOf() *huma.Schema { return &p.Schema }

// Repeated returns the parameter as one that may be given several times.
func (p QueryParam) Repeated() QueryParam {
	return QueryParam{
		p.Name,
		p.Description,
		huma.Schema{Type: huma.TypeArray, Items: p.SchemaOf(), MinItems: new(1), MaxItems: new(queryservice.MaxValues)},
	}
}

// TextParam returns a parameter that accepts any text.
func TextParam(name, about string) QueryParam {
	return QueryParam{name, about, huma.Schema{Type: huma.TypeString}}
}

// FormattedParam returns a parameter that accepts a text in a JSON Schema format, such as "date-time".
func FormattedParam(name, about, format string) QueryParam {
	return QueryParam{name, about, huma.Schema{Type: huma.TypeString, Format: format}}
}

// ChoiceParam returns a parameter that accepts one of the values.
func ChoiceParam(name, about string, values ...string) QueryParam {
	s := huma.Schema{Type: huma.TypeString}
	for _, v := range values {
		s.Enum = append(s.Enum, v)
	}

	return QueryParam{name, about, s}
}

// NumberParam returns an integer parameter. Zero for most or preset means no maximum or no default.
func NumberParam(name, about string, least, most, preset int) QueryParam {
	s := huma.Schema{Type: huma.TypeInteger}
	low := float64(least)
	s.Minimum = &low
	if most > 0 {
		high := float64(most)
		s.Maximum = &high
	}

	if preset > 0 {
		s.Default = preset
	}

	return QueryParam{name, about, s}
}

// Parameters of operations that return pages.
var (
	LimitParam  = NumberParam("limit", "Maximum number of items to return.", 1, queryservice.MaxLimit, DefaultLimit)
	CursorParam = TextParam("cursor", "The cursor of the previous page. All other parameters must be the same.")
)
