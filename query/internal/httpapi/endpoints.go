package httpapi

import (
	"net/http"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/query/internal/service"
)

// History has the endpoints that read the events and past states of streams.
var History = api.Table[*Handler]{
	{
		Method: http.MethodGet, Path: "/v1/events", Kind: api.Query,
		Permission: api.ByHandler, Handle: (*Handler).listRelated, Params: relatedParams,
		ID: "listRelatedEvents", Tag: "events", Summary: "List events that belong together",
		About: "All events that followed from a request, in all streams: the events of its command, and the events " +
			"of the commands that reactors sent for them. They share a correlation ID, which is the `X-Request-Id` " +
			"of the request, or else the ID of the first command. Events of aggregates whose history the caller " +
			"may not see are omitted.",
		Responses: api.Returns[api.RelatedList](),
	},
	{
		Method: http.MethodGet, Path: "/v1/events/summary", Kind: api.Query,
		Permission: api.ByHandler, Handle: (*Handler).getSummary,
		ID: "getEventSummary", Tag: "events", Summary: "Summarize the history",
		About: "The numbers of streams, events and commands, and the latest events. Large numbers of commands can be " +
			"estimates. Aggregates are omitted unless the caller may see the history of all their streams. " +
			"Aggregates with tenants are limited to the caller's tenant, and omitted if the caller has none.",
		Responses: api.Returns[api.EventSummary](),
	},
	{
		Method: http.MethodGet, Path: "/v1/refusals", Kind: api.Query,
		Permission: api.ByHandler, Handle: (*Handler).listRefusals, Params: refusalParams,
		ID: "listRefusals", Tag: "events", Summary: "List refused commands",
		About: "The commands that were rejected, denied, invalid or in conflict, also those of streams that do not " +
			"exist. Aggregates whose history the caller may not see are omitted. A service that has chosen no " +
			"tenant sees all tenants.",
		Responses: api.Returns[api.RefusalList](),
	},
	{
		Method: http.MethodGet, Path: "/v1/{aggregates}/{id}/events", Kind: api.Query, Live: true,
		Permission: api.ByHandler, Handle: ofEvents((*Handler).listEvents), Params: eventParams,
		ID: "listEventsOf", Summary: "List the stream's events", About: "Oldest first.",
		Responses: api.Returns[api.EventList](), Problems: []string{api.CodeNotFound},
	},
	{
		Method: http.MethodGet, Path: "/v1/{aggregates}/{id}/state", Kind: api.Query, Live: true,
		Permission: api.ByHandler, Handle: ofEvents((*Handler).getState), Params: stateParams,
		ID: "stateOf", Summary: "Get the state, now or in the past",
		About:     "At most one of `version`, `recordedAt` and `effectiveAt` can be given.",
		Responses: api.Returns[api.StateAt](),
		Problems:  []string{api.CodeNotFound, api.CodeNotYet, api.CodeUndecodable, api.CodeIncomplete},
	},
	{
		Method: http.MethodGet, Path: "/v1/{aggregates}/{id}/preview", Kind: api.Query,
		Permission: api.ByHandler, Handle: (*Handler).preview, Params: []api.Param{api.UnitParam},
		ID: "preview", Summary: "Preview the commands",
		About: "Reports whether the {aggregate} would accept each command in its current state. Only commands that " +
			"the caller may send are listed. Nothing is sent. In an experiment, the caller's variant decides.",
		Responses: api.Returns[api.PreviewList](),
		Problems:  []string{api.CodeNotFound, api.CodeUndecodable, api.CodeIncomplete},
	},
}

// ListEndpoints returns the endpoints for a page of a list, and for one of its rows.
func ListEndpoints(list *listing.List) (page, row api.Endpoint) {
	typ := list.Type
	common := api.Endpoint{
		Method: http.MethodGet, Path: "/v1/" + typ.Plural, Kind: api.Query, Live: true, Permission: api.ByHandler,
		Tag: typ.Plural, Of: typ, List: list,
	}

	page = common
	page.Params = listParams(list)
	page.ID = "list_" + typ.Name
	page.Summary = "List " + typ.Plural
	page.Responses = api.Returns[api.StateList]()
	page.Download = true

	row = common
	row.Path += "/{id}"
	row.ID = "get_" + typ.Name
	row.Summary = "Get one of the " + typ.Plural
	row.About = "The ETag is its version."
	row.Responses = api.Returns[api.State]()
	row.Problems = []string{api.CodeNotFound}
	if list.Public {
		return page.AsPublic(typ.Tenanted), row.AsPublic(typ.Tenanted)
	}

	return page, row
}

// CustomEndpoint returns the endpoint of a custom query, which reads a model.
func CustomEndpoint(custom service.Operation, model readstore.Model) api.Endpoint {
	endpoint := api.Endpoint{
		Method: http.MethodGet, Path: custom.Path, Kind: api.Query, Live: true, Permission: api.ByHandler,
		Params: api.TextParams(custom.Params),
		ID:     "own_" + api.IDOfPath(custom.Path), Tag: api.TagOfPath(custom.Path), Summary: custom.Summary,
		Responses: []api.Body{{Status: http.StatusOK, Type: custom.Type}}, Problems: []string{api.CodeNotFound},
	}
	_, endpoint.Download = rowSourceOf(custom.Type)
	if custom.Public {
		return endpoint.AsPublic(model.Tenanted)
	}

	return endpoint
}

// Routes returns the routes of the service's lists, tables and custom queries, of composite routes, and of the history.
func (h *Handler) Routes() (routes []api.Route) {
	add := func(endpoint api.Endpoint, handle func(*api.Call) error) {
		routes = append(routes, api.Route{Endpoint: endpoint, Handle: handle})
	}
	for _, list := range h.service.Lists() {
		page, row := ListEndpoints(list.List)
		filters := filtersOf(list.Fields)
		add(page, func(call *api.Call) error { return h.listRows(call, list, filters) })
		add(row, func(call *api.Call) error {
			return ofOneStream(call, list.Watcher, func(call *api.Call) error { return h.getRow(call, list) })
		})
	}

	for _, table := range h.service.Tables() {
		filters := filtersOf(table.Fields)
		add(TableEndpoint(table.Table), func(call *api.Call) error { return h.listTableRows(call, table, filters) })
	}

	for _, custom := range h.service.CustomQueries() {
		add(CustomEndpoint(custom.Operation, custom.Reads), func(call *api.Call) error {
			return h.runCustomQuery(call, custom)
		})
	}

	// A gateway in front of the API composes these responses itself, so that parts can come from its other backends.
	for _, composite := range h.cfg.Composites {
		add(composite.Endpoint(), func(call *api.Call) error {
			if problem := composite.Serve(call.Writer, call.Request, h.cfg.Server); problem != nil {
				return problem
			}

			return nil
		})
	}

	if h.service.HasHistory() {
		routes = append(routes, History.Routes(h)...)
	}

	return append(routes, Permissions.Routes(h)...)
}
