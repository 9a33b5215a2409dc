package queryapi

import (
	"strings"

	"github.com/cqrsflow/cqrsflow/internal/http/api/apicore"
	"github.com/cqrsflow/cqrsflow/internal/readside/listing"
	"github.com/cqrsflow/cqrsflow/internal/readside/queryservice"
)

var orderParam = apicore.ChoiceParam("order", "Which events come first; oldest by default.", "oldest", "newest")

// The query parameters of ListRelated, ListEvents and GetState.
var (
	RelatedParams = []apicore.QueryParam{
		apicore.TextParam("correlation",
			"The correlation ID, which is the ID of the first command if its request had none, or the ID of any "+
				"command. Required."),
		apicore.LimitParam,
		apicore.CursorParam,
		orderParam,
	}
	EventParams = []apicore.QueryParam{
		apicore.NumberParam("after", "Only events after this sequence.", 0, 0, 0),
		apicore.LimitParam,
		apicore.TextParam("cursor",
			"The cursor of the previous page. Unless the order is newest, it cannot be combined "+
				"with after."),
		orderParam,
	}
	StateParams = []apicore.QueryParam{
		apicore.NumberParam("version", "The state after this many events.", 1, 0, 0),
		apicore.FormattedParam("recordedAt",
			"The state as it was known at this time: from the events that had been recorded by then.", "date-time"),
		apicore.FormattedParam("effectiveAt",
			"The state as it was at this time, according to what is known now: from the events that had happened by "+
				"then, in the order of the stream.", "date-time"),
	}
)

// ListParams returns the query parameters of the list.
func ListParams(l queryservice.List) []apicore.QueryParam {
	var out []apicore.QueryParam
	if len(l.Texts) > 0 {
		var names []string
		for _, t := range l.Texts {
			names = append(names, "`"+t.Name+"`")
		}

		out = append(out,
			apicore.TextParam("q", "Words to find in the ID, "+strings.Join(names, ", ")+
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
			apicore.ChoiceParam("facets",
				"Fields whose most frequent values are counted, over all pages. Repeat the parameter, or separate "+
					"them by commas.", facets...).Repeated())
	}

	return append(out,
		apicore.ChoiceParam("sort",
			"What to sort by. A - in front sorts in descending order. The default is the best match or, without "+
				"words to find, -"+listing.CreatedAt+".", sorts...), apicore.LimitParam, apicore.CursorParam)
}
