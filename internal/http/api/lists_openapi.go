package api

import (
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/cqrsflow/cqrsflow/internal/collection"
)

// params returns the query parameters of the list.
func (l Listed) params() []param {
	var out []param
	if len(l.Texts) > 0 {
		var names []string
		for _, t := range l.Texts {
			names = append(names, "`"+t.Name+"`")
		}
		out = append(out, text("q", "Words to find in the ID, "+strings.Join(names, ", ")+`. All of them must be found; the best matches come first. Words "in quotes" are a phrase. The last word, and one with * at the end, are prefixes.`))
	}
	for _, f := range l.Fields {
		for _, p := range f.Params() {
			about := map[string]string{"=": "Only those whose `" + f.Name + "` has this value.", ">=": "Only those whose `" + f.Name + "` is at least this.", "<=": "Only those whose `" + f.Name + "` is at most this."}[p.Compare]
			switch f.Kind {
			case collection.Enum:
				out = append(out, choice(p.Name, about, enumWords(f)...))
			case collection.Bool:
				out = append(out, param{p.Name, about, huma.Schema{Type: huma.TypeBoolean}})
			case collection.Integer:
				out = append(out, param{p.Name, about, huma.Schema{Type: huma.TypeInteger, Format: "int64"}})
			case collection.Money:
				out = append(out, text(p.Name, about+" An amount, such as 11.77; currencies are not converted."))
			case collection.Float:
				out = append(out, param{p.Name, about, huma.Schema{Type: huma.TypeNumber}})
			case collection.Time:
				out = append(out, text(p.Name, about+" A date or a time; a date includes the whole day."))
			default:
				out = append(out, text(p.Name, about))
			}
		}
	}
	var sorts []string
	for _, s := range l.States.Sorts() {
		sorts = append(sorts, s, "-"+s)
	}
	if facets := l.facets(); len(facets) > 0 {
		least := 1
		out = append(out, param{"facets", "Fields whose most frequent values are counted, over all pages; separated by commas.",
			huma.Schema{Type: huma.TypeArray, MinItems: &least, Items: choice("", "", facets...).schemaOf()}})
	}
	return append(out, choice("sort", "What to sort by. A - in front sorts in descending order. The default is the best match or, without words to find, -"+collection.CreatedAt+".", sorts...), limitParam, cursorParam)
}

// schema returns the schema of an item.
func (l Listed) schema(d *document) *huma.Schema {
	times := map[string]*huma.Schema{}
	for name, about := range map[string]string{collection.CreatedAt: "When its first event was recorded.", collection.UpdatedAt: "When its latest event was recorded."} {
		if !l.Has(name) {
			times[name] = &huma.Schema{Type: huma.TypeString, Format: "date-time", Description: about}
		}
	}
	return &huma.Schema{AllOf: []*huma.Schema{d.state(l.Type), {Type: huma.TypeObject, Properties: times}}}
}

func (l Listed) describeList(d *document, rt *route) {
	list := d.extend(l.Type.Name+".List", dtoOf[StateList](d), "items", &huma.Schema{Type: huma.TypeArray, Items: l.schema(d)})
	d.queryOp(rt, rt.path, "list_"+l.Type.Name, l.Type.Plural, "List "+l.Type.Plural, "", list, nil)
}

func (l Listed) describeOne(d *document, rt *route) {
	d.queryOp(rt, rt.path, "get_"+l.Type.Name, l.Type.Plural, "Get one of the "+l.Type.Plural, "The ETag is its version.", l.schema(d), []*huma.Param{idParam}, codeNotFound)
}
