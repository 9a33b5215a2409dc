package documents

import (
	"github.com/danielgtaylor/huma/v2"

	"github.com/cqrsflow/cqrsflow/internal/http/api/apicore"
	"github.com/cqrsflow/cqrsflow/internal/http/api/queryapi"
	"github.com/cqrsflow/cqrsflow/internal/readside/listing"
	"github.com/cqrsflow/cqrsflow/internal/readside/queryservice"
)

// listItemSchema returns the schema of an item.
func listItemSchema(d *Builder, l queryservice.List) *huma.Schema {
	times := map[string]*huma.Schema{}
	for name, about := range map[string]string{
		listing.CreatedAt: "When the stream's first event was recorded.",
		listing.UpdatedAt: "When the stream's latest event was recorded.",
	} {
		if !l.HasField(name) {
			times[name] = &huma.Schema{Type: huma.TypeString, Format: "date-time", Description: about}
		}
	}

	return &huma.Schema{AllOf: []*huma.Schema{d.stateSchema(l.Type), {Type: huma.TypeObject, Properties: times}}}
}

// DescribeList describes the operation that returns a page of a list.
func DescribeList(l queryservice.List) func(*Builder, *apicore.Route) {
	return func(d *Builder, rt *apicore.Route) {
		list := d.extend(l.Type.Name+".List", dtoOf[queryapi.StateList](d), "items", &huma.Schema{
			Type:  huma.TypeArray,
			Items: listItemSchema(d, l),
		})
		d.addQuery(rt, rt.Path, "list_"+l.Type.Name, l.Type.Plural, "List "+l.Type.Plural, "", list, nil)
	}
}

// DescribeListItem describes the operation that returns one row of a list.
func DescribeListItem(l queryservice.List) func(*Builder, *apicore.Route) {
	return func(d *Builder, rt *apicore.Route) {
		d.addQuery(rt, rt.Path, "get_"+l.Type.Name, l.Type.Plural, "Get one of the "+l.Type.Plural,
			"The ETag is its version.", listItemSchema(d, l), []*huma.Param{idParam}, apicore.CodeNotFound)
	}
}
