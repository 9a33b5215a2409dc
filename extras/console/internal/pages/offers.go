package pages

import (
	"slices"

	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
)

// offers selects the commands, lists, tables and queries that pages link to. It omits those that the user can never
// use.
type offers struct {
	// permitted is nil if the API has not said what the user may do. Everything is offered then, because the API still
	// checks each request.
	permitted *reads.Permitted
}

// offers returns what the user is offered. It requests the permissions once for each page.
func (c *call) offers() *offers {
	if c.offered == nil {
		c.offered = &offers{}
		var permitted reads.Permitted
		if c.getOptional("/v1/principal/permissions", &permitted) == nil {
			c.offered.permitted = &permitted
		}
	}

	return c.offered
}

// Command reports whether a command of an aggregate type is offered.
func (o *offers) Command(aggregate, command string) bool {
	return o.permitted == nil || slices.Contains(o.permitted.Commands[aggregate], command)
}

// Commands returns the offered commands of an aggregate type.
func (o *offers) Commands(agg *aggregate) []command {
	return slices.DeleteFunc(slices.Clone(agg.Commands), func(c command) bool { return !o.Command(agg.Name, c.Name) })
}

// List reports whether an aggregate type has a list that is offered.
func (o *offers) List(agg *aggregate) bool {
	return agg.HasList && (o.permitted == nil || slices.Contains(o.permitted.Lists, agg.Name))
}

// Queries returns the offered custom queries.
func (o *offers) Queries(known *catalog) []customQuery {
	return slices.DeleteFunc(slices.Clone(known.Queries), func(q customQuery) bool {
		return o.permitted != nil && !slices.Contains(o.permitted.Queries, "/v1/"+q.Name)
	})
}

// Tables returns the offered tables.
func (o *offers) Tables(known *catalog) []reportTable {
	return slices.DeleteFunc(slices.Clone(known.Tables), func(t reportTable) bool {
		return o.permitted != nil && !slices.Contains(o.permitted.Queries, t.Path)
	})
}
