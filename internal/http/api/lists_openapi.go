package api

import (
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/cqrsflow/cqrsflow/internal/readside/listing"
)

// params returns the query parameters of the list.
func (l Listed) params() []param {
	var out []param
	if len(l.Texts) > 0 {
		var names []string
		for _, t := range l.Texts {
			names = append(names, "`"+t.Name+"`")
		}

		out = append(out,
			text("q", "Words to find in the ID, "+strings.Join(names, ", ")+
				`. All of them must be found; the best matches come first. Words "in quotes" are a phrase. The last word, and one with * at the end, are prefixes.`))
	}

	for _, f := range l.Fields {
		for _, p := range f.Params() {
			out = append(out, filter(f, p))
		}
	}

	var sorts []string
	for _, s := range l.States.Sorts() {
		sorts = append(sorts, s, "-"+s)
	}

	if facets := l.facets(); len(facets) > 0 {
		out = append(out,
			choice("facets",
				"Fields whose most frequent values are counted, over all pages. Repeat the parameter, or separate "+
					"them by commas.", facets...).repeated())
	}

	return append(out,
		choice("sort",
			"What to sort by. A - in front sorts in descending order. The default is the best match or, without "+
				"words to find, -"+listing.CreatedAt+".", sorts...), limitParam, cursorParam)
}

// schema returns the schema of an item.
func (l Listed) schema(d *document) *huma.Schema {
	times := map[string]*huma.Schema{}
	for name, about := range map[string]string{
		listing.CreatedAt: "When its first event was recorded.",
		listing.UpdatedAt: "When its latest event was recorded.",
	} {
		if !l.Has(name) {
			times[name] = &huma.Schema{Type: huma.TypeString, Format: "date-time", Description: about}
		}
	}

	return &huma.Schema{AllOf: []*huma.Schema{d.state(l.Type), {Type: huma.TypeObject, Properties: times}}}
}

func (l Listed) describeList(d *document, rt *route) {
	list := d.extend(l.Type.Name+".List", dtoOf[StateList](d), "items", &huma.Schema{
		Type:  huma.TypeArray,
		Items: l.schema(d),
	})
	d.queryOp(rt, rt.path, "list_"+l.Type.Name, l.Type.Plural, "List "+l.Type.Plural, "", list, nil)
}

func (l Listed) describeOne(d *document, rt *route) {
	d.queryOp(rt, rt.path, "get_"+l.Type.Name, l.Type.Plural, "Get one of the "+l.Type.Plural,
		"The ETag is its version.", l.schema(d), []*huma.Param{idParam}, codeNotFound)
}

// filter describes a parameter that filters by a field.
func filter(f listing.Field, p listing.Param) param {
	out := text(p.Name, "Only those whose `"+f.Name+"` "+map[string]string{
		"=":  "has one of these values. Repeat the parameter for each.",
		">=": "is at least this.",
		"<=": "is at most this.",
	}[p.Compare])
	switch f.Kind {
	case listing.Enum:
		out = choice(out.name, out.text, enumWords(f)...)
	case listing.Bool:
		out.schema = huma.Schema{Type: huma.TypeBoolean}
	case listing.Integer:
		out.schema = huma.Schema{Type: huma.TypeInteger, Format: "int64"}
	case listing.Float:
		out.schema = huma.Schema{Type: huma.TypeNumber}
	case listing.Money:
		out.text += " An amount, such as 11.77; currencies are not converted."
	case listing.Time:
		out.text += " A date or a time; a date includes the whole day."
	}

	if p.Compare == "=" {
		return out.repeated()
	}

	return out
}
