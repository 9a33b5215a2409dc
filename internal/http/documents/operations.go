package documents

import (
	"cmp"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/http/compose"
	"github.com/cqrsflow/cqrsflow/internal/http/routeapi"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// DescribeRelated describes the operation that lists the events with one correlation ID.
func DescribeRelated(builder *Builder, route *api.Route) {
	builder.addQuery(route, route.Path, "listRelatedEvents", "events", "List events that belong together",
		"All events that followed from a request, in all streams: the events of its command, and the events of the "+
			"commands that reactors sent for them. They share a correlation ID, which is the `X-Request-Id` of the "+
			"request, or else the ID of the first command. Events of aggregates whose history the caller may not "+
			"see are omitted.",
		dtoOf[api.RelatedList](builder), nil)
}

// DescribeSummary describes the operation that returns the totals and the latest events.
func DescribeSummary(builder *Builder, route *api.Route) {
	builder.addQuery(route, route.Path, "getEventSummary", "events", "Summarize the history",
		"The numbers of streams, events and commands, and the latest events. Large numbers of commands can be "+
			"estimates. Aggregates are omitted unless the caller may see the history of all their streams. "+
			"Aggregates with tenants are limited to the caller's tenant, and omitted if the caller has none.",
		dtoOf[api.EventSummary](builder), nil)
}

// DescribeRefusals describes the operation that lists the commands that were refused.
func DescribeRefusals(builder *Builder, route *api.Route) {
	builder.addQuery(route, route.Path, "listRefusals", "events", "List refused commands",
		"The commands that were rejected, denied, invalid or in conflict, also those of streams that do not exist. "+
			"Aggregates whose history the caller may not see are omitted. A service that has chosen no tenant sees "+
			"all tenants.",
		dtoOf[api.RefusalList](builder), nil)
}

// DescribePreview describes, for each aggregate type, the operation that previews its commands.
func DescribePreview(builder *Builder, route *api.Route) {
	for _, t := range builder.cfg.Aggregates {
		builder.addQuery(route, pathOf(route, t), "preview_"+t.Name, t.Plural, "Preview the commands",
			fmt.Sprintf("Reports whether the %s would accept each command in its current state. Only commands that "+
				"the caller may send are listed. Nothing is sent. In an experiment, the caller's variant "+
				"decides.", t.Name),
			dtoOf[api.PreviewList](builder), []*huma.Param{idParam, unitParam}, api.CodeNotFound,
			api.CodeUndecodable, api.CodeIncomplete)
	}
}

// DescribeCustomQuery describes a custom query with its summary and the type of its response.
func DescribeCustomQuery(summary string, response reflect.Type) func(*Builder, *api.Route) {
	return func(builder *Builder, route *api.Route) {
		tag := strings.Split(route.Path, "/")[2] // the segment after /v1/
		builder.addQuery(route, route.Path, "own_"+operationID(route.Path), tag, strings.TrimSuffix(summary, "."), "",
			builder.dto(response), pathParams(route.Path), api.CodeNotFound)
	}
}

// pathParams describes the variables of a path that an application adds.
func pathParams(path string) (vars []*huma.Param) {
	for _, match := range pathVariable.FindAllStringSubmatch(path, -1) {
		if match[1] == "id" {
			vars = append(vars, idParam)
		} else {
			vars = append(vars, pathParam(match[1], "Any text."))
		}
	}

	return vars
}

// operationID derives an identifier from a path: /v1/sales/{day} becomes sales_day.
func operationID(path string) string {
	return strings.NewReplacer("/v1/", "", "/", "_", "-", "_", "{", "", "}", "").Replace(path)
}

// unusedID appends underscores to an operation ID until no other operation has it. Different paths, such as /a/b and
// /a-b, can result in the same ID.
func (b *Builder) unusedID(id string) string {
	for slices.ContainsFunc(b.operations, func(op *huma.Operation) bool { return op.OperationID == id }) {
		id += "_"
	}

	return id
}

// DescribeComposite describes a route whose response combines other responses.
func DescribeComposite(composite compose.Route) func(*Builder, *api.Route) {
	return func(builder *Builder, route *api.Route) {
		about := "The response has a member for each of these requests, which are sent in parallel, as the caller. " +
			"If an optional request fails, its member is null, and `errors` contains its problem.\n"
		for _, part := range composite.Parts {
			about += "\n- `" + part.Name + "`: `GET " + part.Get + "`"
			if part.Optional {
				about += " (optional)"
			}
		}

		tag := strings.Split(composite.Path, "/")[2] // the segment after /v1/
		summary := strings.TrimSuffix(composite.Summary, ".")
		builder.addQuery(route, route.Path, "composite_"+operationID(composite.Path), tag, summary, about,
			dtoOf[map[string]any](builder),
			pathParams(composite.Path), api.CodeNotFound)
	}
}

// DescribeCustomRoute describes a custom route. Its bodies are unknown, unless the route declares their types.
func DescribeCustomRoute(custom routeapi.Route) func(*Builder, *api.Route) {
	return func(builder *Builder, _ *api.Route) {
		path := strings.ReplaceAll(strings.TrimPrefix(custom.Path, "/"), ".", "_")
		op := &huma.Operation{
			Method:      custom.Method,
			Path:        custom.Path,
			OperationID: builder.unusedID("route_" + strings.ToLower(custom.Method) + "_" + operationID(path)),
			Tags:        []string{"custom routes"},
			Summary:     cmp.Or(strings.TrimSuffix(custom.Summary, "."), custom.Pattern()),
			Responses:   map[string]*huma.Response{},
		}
		if custom.Request != nil {
			op.RequestBody = &huma.RequestBody{Required: true, Content: builder.routeBody(custom.Request, sent)}
		}

		for _, response := range custom.Responses {
			op.Responses[strconv.Itoa(response.Status)] = &huma.Response{
				Description: cmp.Or(http.StatusText(response.Status), "Success"),
				Content:     builder.routeBody(response.Body, received),
			}
		}

		if len(op.Responses) == 0 {
			op.Responses["2XX"] = &huma.Response{Description: "The application defines the response."}
		}

		for _, match := range pathVariable.FindAllStringSubmatch(custom.Path, -1) {
			op.Parameters = append(op.Parameters, pathParam(match[1], "One segment of the path."))
		}

		if custom.Public {
			op.Security = []map[string][]string{} // an empty list means that no token is needed
		}

		builder.addOperation(op, api.CodeTooLarge)
	}
}

// routeBody describes a JSON body whose type a custom route has declared.
func (b *Builder) routeBody(body reflect.Type, dir direction) map[string]*huma.MediaType {
	var schema *huma.Schema
	if message := routeapi.MessageOf(body); message != nil {
		schema = b.message(message, dir)
	} else {
		schema = b.registry.Schema(body, true /* allowRef */, "Body" /* the name of an anonymous struct */)
	}

	return map[string]*huma.MediaType{"application/json": {Schema: schema}}
}

// DescribePipelineOperation describes an operation of the API for operators. body is nil if the request has no body.
func DescribePipelineOperation(id, summary, about string, body, response reflect.Type) func(*Builder, *api.Route) {
	return func(builder *Builder, route *api.Route) {
		var vars []*huma.Param
		if strings.Contains(route.Path, "{consumer}") {
			vars = append(vars, pathParam("consumer", "The name of the consumer."))
		}

		if route.Method == http.MethodPost {
			vars = append(vars, authorParam)
		}

		op := newOperation(route, id, "pipeline", summary, about, vars)
		problems := []string{api.CodeNotFound}
		if body != nil {
			op.RequestBody = &huma.RequestBody{Required: true, Content: jsonBody(builder.dto(body))}
			problems = append(problems, api.CodeTooLarge)
		}

		builder.addJSONOperation(op, builder.dto(response), problems...)
	}
}

var authorParam = &huma.Param{
	Name:        jobs.AuthorHeader,
	In:          "header",
	Description: "The name under which a change is recorded. It is required with the operator's token.",
	Schema:      &huma.Schema{Type: huma.TypeString},
}

// DescribeEndpoint describes an endpoint of a feature.
func DescribeEndpoint(endpoint api.Endpoint) func(*Builder, *api.Route) {
	return func(builder *Builder, route *api.Route) {
		body := builder.stateSchema(endpoint.Of)
		problems := []string{api.CodeNotFound}
		switch {
		case endpoint.Paged:
			items := &huma.Schema{Type: huma.TypeArray, Items: body}
			body = builder.extend(endpoint.Of.Name+".List", dtoOf[api.StatePage](builder), "items", items)
			problems = nil
		case endpoint.Response != nil:
			body = builder.dto(reflect.TypeOf(endpoint.Response))
		}

		builder.addQuery(route, route.Path, endpoint.ID, endpoint.Of.Plural, endpoint.Summary, endpoint.About, body,
			pathParams(endpoint.Path), problems...)
		// Adjust the operation that addQuery has added. Without a read model, there is nothing to wait for, so the
		// headers for waiting are removed.
		op := builder.operations[len(builder.operations)-1]
		op.Parameters = slices.DeleteFunc(op.Parameters, func(p *huma.Param) bool {
			return endpoint.Reads.Name == "" && (p.Name == "Cqrs-After" || p.Name == "Prefer")
		})
	}
}
