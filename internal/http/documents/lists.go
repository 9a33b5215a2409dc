package documents

import (
	"github.com/danielgtaylor/huma/v2"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
)

// listItemSchema returns the schema of a list's item: the state, and the times of the stream's first and latest event.
func listItemSchema(builder *Builder, list *listing.List) *huma.Schema {
	times := map[string]*huma.Schema{}
	for name, description := range map[string]string{
		listing.CreatedAt: "When the stream's first event was recorded.",
		listing.UpdatedAt: "When the stream's latest event was recorded.",
	} {
		if !list.HasField(name) {
			times[name] = &huma.Schema{Type: huma.TypeString, Format: "date-time", Description: description}
		}
	}

	return &huma.Schema{
		AllOf: []*huma.Schema{builder.stateSchema(list.Type), {Type: huma.TypeObject, Properties: times}},
	}
}

// DescribeList describes the operation that returns a page of a list.
func DescribeList(list *listing.List) func(*Builder, *api.Route) {
	return func(builder *Builder, route *api.Route) {
		page := builder.extend(list.Type.Name+".List", dtoOf[api.StateList](builder), "items", &huma.Schema{
			Type:  huma.TypeArray,
			Items: listItemSchema(builder, list),
		})
		// The operation has no description ("") and no path variables (nil).
		builder.addQuery(route, route.Path, "list_"+list.Type.Name, list.Type.Plural, "List "+list.Type.Plural, "",
			page, nil)
	}
}

// DescribeListItem describes the operation that returns one row of a list.
func DescribeListItem(list *listing.List) func(*Builder, *api.Route) {
	return func(builder *Builder, route *api.Route) {
		builder.addQuery(route, route.Path, "get_"+list.Type.Name, list.Type.Plural, "Get one of the "+list.Type.Plural,
			"The ETag is its version.", listItemSchema(builder, list), []*huma.Param{idParam}, api.CodeNotFound)
	}
}
