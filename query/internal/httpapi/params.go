package httpapi

import (
	"strings"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// Arguments of api.NumberParam.
const (
	noMaximum = 0
	noDefault = 0
)

// orderParam selects the order of a list of events.
var orderParam = api.ChoiceParam("order", "Which events come first; oldest by default.", "oldest", "newest")

// The query parameters of ListRelated, ListEvents and GetState.
var (
	relatedParams = []api.Param{
		api.TextParam("correlation",
			"A correlation ID, or the ID of any command. If a request has no correlation ID, the ID of its first "+
				"command is used. Required.").AsRequired(),
		api.LimitParam,
		api.CursorParam,
		orderParam,
	}
	eventParams = []api.Param{
		api.NumberParam("after", "Only events after this sequence.", 0, noMaximum, noDefault),
		api.LimitParam,
		api.TextParam("cursor",
			"The cursor of the previous page. Unless the order is newest, it cannot be combined "+
				"with after."),
		orderParam,
	}
	stateParams = []api.Param{
		api.NumberParam("version", "The state after this many events.", 1, noMaximum, noDefault),
		api.TimeParam("recordedAt",
			"The state as it was known at this time, or at the end of this day. It is built from the events that had "+
				"been recorded by then."),
		api.TimeParam("effectiveAt",
			"The state at this time, or at the end of this day, according to current knowledge. It is built from the "+
				"events that had happened by then, in the order of the stream. If that leaves out events before a "+
				"backdated one, the field omitted names them."),
	}
)

// listParams returns the query parameters of the list.
func listParams(list *listing.List) []api.Param {
	var out []api.Param
	if len(list.SearchFields) > 0 {
		var names []string
		for _, field := range list.SearchFields {
			names = append(names, "`"+field.Name+"`")
		}

		description := "Words to find in the ID, " + strings.Join(names, ", ") + ". " +
			`All words must be found, and the best matches come first. Words "in quotes" are a phrase. ` +
			"The last word, and any word that ends with *, matches as a prefix."
		out = append(out, api.TextParam("q", description))
	}

	for _, filter := range filtersOf(list.Fields) {
		out = append(out, filter.describe())
	}

	if facets := list.FacetNames(); len(facets) > 0 {
		description := "Fields whose most frequent values are counted, over all pages. " +
			"Repeat the parameter, or separate the fields by commas."
		out = append(out, api.ChoiceParam("facets", description, facets...).Repeated())
	}

	defaultOrder := "the best match for a search, and otherwise -" + listing.CreatedAt
	return append(out, sortParam(readstore.Sorts(list), defaultOrder), api.LimitParam, api.CursorParam)
}

// sortParam returns the parameter that sorts by one of some fields.
func sortParam(fields []string, defaultOrder string) api.Param {
	var choices []string
	for _, name := range fields {
		choices = append(choices, name, "-"+name)
	}

	description := "The field to sort by. The prefix - sorts in descending order. The default is " + defaultOrder + "."
	return api.ChoiceParam("sort", description, choices...)
}
