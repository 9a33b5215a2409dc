package api

import (
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/cqrsflow/cqrsflow/internal/readside/listing"
	"github.com/cqrsflow/cqrsflow/internal/readside/queryservice"
)

// listParams returns the query parameters of the list.
func listParams(l queryservice.List) []param {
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
		for _, p := range filterParams(f) {
			out = append(out, p.describe(f))
		}
	}

	var sorts []string
	for _, s := range l.States.Sorts() {
		sorts = append(sorts, s, "-"+s)
	}

	if facets := l.FacetNames(); len(facets) > 0 {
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

// listItemSchema returns the schema of an item.
func listItemSchema(d *document, l queryservice.List) *huma.Schema {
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

func describeList(l queryservice.List) func(*document, *route) {
	return func(d *document, rt *route) {
		list := d.extend(l.Type.Name+".List", dtoOf[StateList](d), "items", &huma.Schema{
			Type:  huma.TypeArray,
			Items: listItemSchema(d, l),
		})
		d.queryOp(rt, rt.path, "list_"+l.Type.Name, l.Type.Plural, "List "+l.Type.Plural, "", list, nil)
	}
}

func describeListItem(l queryservice.List) func(*document, *route) {
	return func(d *document, rt *route) {
		d.queryOp(rt, rt.path, "get_"+l.Type.Name, l.Type.Plural, "Get one of the "+l.Type.Plural,
			"The ETag is its version.", listItemSchema(d, l), []*huma.Param{idParam}, codeNotFound)
	}
}
